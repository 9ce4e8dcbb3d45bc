/* Use the system's FIPS provider if the kernel is in FIPS mode, on Red Hat and SUSE.
 *
 * Those systems have patched their OpenSSL to follow the kernel, and their openssl.cnf does not
 * mention FIPS mode. This library does the same for the runtime's OpenSSL. Each module that uses
 * OpenSSL depends on it, so it runs first, in any process and whatever its environment is.
 */

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/provider.h>
#include <stdbool.h>
#include <stdio.h>
#include <unistd.h>

#define PROVIDERS "/usr/lib64/ossl-modules"

static bool is_kernel_in_fips_mode(void)
{
    FILE *flag = fopen("/proc/sys/crypto/fips_enabled", "re");
    if (!flag)
        return false;
    bool is_enabled = fgetc(flag) == '1';
    fclose(flag);
    return is_enabled;
}

__attribute__((constructor)) static void follow_kernel(void)
{
    if (!is_kernel_in_fips_mode() || access(PROVIDERS "/fips.so", F_OK) < 0)
        return;

    OSSL_PROVIDER_set_default_search_path(NULL, PROVIDERS);
    OPENSSL_init_crypto(OPENSSL_INIT_LOAD_CONFIG, NULL);
    if (!OSSL_PROVIDER_load(NULL, "base") || !OSSL_PROVIDER_load(NULL, "fips")) {
        fputs("pcsx: cannot load the FIPS provider " PROVIDERS "/fips.so\n", stderr);
        ERR_print_errors_fp(stderr);
    }
    /* Also after a failure, or the built-in algorithms would stand in for the provider's. */
    EVP_default_properties_enable_fips(NULL, 1);
}
