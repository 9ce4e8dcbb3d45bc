# Built by build.py (`make rpm`), which prepares the files and defines the macros named pcsx_*.

# The files are stripped and compressed already.
%global __os_install_post %{nil}
%global debug_package %{nil}
%global _build_id_links none
%global _binary_payload w1.gzdio
# In FIPS mode rpm rejects MD5 digests.
%global _binary_filedigest_algorithm 8
%global _docdir /usr/share/doc
%global _defaultlicensedir /usr/share/licenses

Name:           pcsx
Version:        %{pcsx_version}
Release:        %{pcsx_release}
Summary:        High-availability cluster manager
License:        %{pcsx_license}
Group:          System Environment/Daemons
Packager:       pcsx developers <pcsx@example.org>
AutoReqProv:    no
%include %{pcsx_bundled}
Requires(post): /usr/sbin/groupadd /usr/sbin/useradd
Requires:       coreutils gzip sed tar
Requires:       libc.so.6(GLIBC_2.28)(64bit) libgcc_s.so.1()(64bit)
Recommends:     resource-agents

%description
pcsx replaces Corosync, Pacemaker and pcs or crmsh with a single program. It
provides membership, quorum, a replicated configuration, scheduling, failover
and fencing. Existing Pacemaker configurations (CIB), OCF resource agents,
fence agents, pcs commands and crm files work unchanged.

Installing the package does not start the daemon. To start it, run this command
on each node:
systemctl enable --now pcsx

%prep

%build

%install
cp -a "%{pcsx_tree}/." "%{buildroot}"

%pre -f %{pcsx_pause}

%post
/usr/share/pcsx/hooks add-accounts

%preun
if [ "$1" = 0 ]; then
    /usr/share/pcsx/hooks remove || exit
    /usr/share/pcsx/selinux-module remove || :
    # rpm renames an edited pcsx.toml. A member that is reinstalled without it could come back
    # under another name or without its watchdog, so the next scriptlet restores it.
    [ ! -f /etc/pcsx/pcsx.toml ] || ln -f /etc/pcsx/pcsx.toml /etc/pcsx/.pcsx.toml.kept || :
fi

%postun
if [ "$1" = 0 ]; then
    # rpm does not know the unpacked runtimes.
    rm -rf /usr/lib/pcsx
    if [ -f /etc/pcsx/.pcsx.toml.kept ]; then
        [ ! /etc/pcsx/.pcsx.toml.kept -ef /etc/pcsx/pcsx.toml.rpmsave ] ||
            rm -f /etc/pcsx/pcsx.toml.rpmsave
        mv -f /etc/pcsx/.pcsx.toml.kept /etc/pcsx/pcsx.toml
    fi
    [ ! -d /run/systemd/system ] || systemctl daemon-reload || :
fi

# Not earlier, because the scriptlet of 0.8 deletes all compiled modules in /usr/lib/pcsx.
%posttrans
/usr/share/pcsx/hooks unpack || exit
/usr/share/pcsx/selinux-module add ||
    echo "pcsx: cannot load the SELinux module, so the daemon will not run in cluster_t" >&2
/usr/share/pcsx/hooks restart

# Load the module if the SELinux policy is installed after pcsx.
%triggerin -- selinux-policy-targeted
[ -e /var/lib/selinux/targeted/active/modules/200/pcsx ] ||
    [ -e /etc/selinux/targeted/active/modules/200/pcsx ] ||
    /usr/share/pcsx/selinux-module add || :

%files
%defattr(-,root,root,-)
%license /usr/share/licenses/pcsx
%doc /usr/share/doc/pcsx
%dir /etc/pcsx
%config(noreplace) /etc/pcsx/pcsx.toml
/usr/bin/pcsx
/usr/lib/pcsx
/usr/lib/systemd/system/*
/usr/lib/firewalld/services/pcsx.xml
/usr/share/pcsx
/usr/share/selinux/packages/pcsx.cil
%doc /usr/share/man/man?/*
/usr/share/bash-completion/completions/*
/usr/share/fish/vendor_completions.d/*
/usr/share/zsh/site-functions/*

%changelog
* %{pcsx_date} pcsx developers <pcsx@example.org> - %{version}-%{release}
- See CHANGELOG.md.
