"""The alert agents `mail` and `webhook`, which deliver a message about an incident.

The argument selects the agent. Standard input is one JSON object with the alert's `options`, the
`recipient`, the `message` (`daemon/alerts/incident_message.py`), and the mail addresses that are
already `done`. A failure is reported as one line on standard error, without secrets. Standard
output then lists the addresses that need no retry, and the exit status says what to do about the
others.
"""

import hmac
import ipaddress
import json
import os
import re
import smtplib
import socket
import ssl
import subprocess
import sys
from base64 import b64decode, b64encode
from collections.abc import Callable, Collection, Mapping
from email.message import EmailMessage
from email.policy import SMTP
from email.utils import formatdate, getaddresses
from http.client import HTTPException
from urllib.error import HTTPError, URLError
from urllib.parse import SplitResult, unquote, urlsplit
from urllib.request import HTTPRedirectHandler, HTTPSHandler, Request, build_opener

lazy from pcsx.common.history_model import IncidentMessage, MessagePart

type Options = Mapping[str, str]

RESPONSE_TIMEOUT_S = 20
"""The timeout for each response from a server."""
SENDMAIL = "/usr/sbin/sendmail"
TOO_MANY_RECIPIENTS = 552
"""As a reply to RCPT, this code is temporary despite its class (RFC 5321, section 4.5.3.1.10)."""
SLACK_TEXT_MAX = 3000
"""The maximum number of characters in a Slack section block."""
TEAMS_PART_MAX = 4000
"""The maximum size of one part in bytes, so that a card stays below Teams' limit of 28 KB."""

UNREACHABLE = 1
"""The receiver did not respond, so other messages from this node would fail too."""
REJECTED = os.EX_DATAERR
"""The receiver will never accept this message."""
DEFERRED = os.EX_TEMPFAIL
"""The receiver may accept it later, or once the credentials are fixed."""
REFUSED = os.EX_NOPERM
"""The receiver will never accept it from this node."""


class DeliveryError(Exception):
    """The message was not delivered to every recipient. The text is the reason."""

    def __init__(self, reason: str, status: int = UNREACHABLE, done: Collection[str] = ()) -> None:
        super().__init__(reason)
        self.status = status
        self.done = done


def plain_text(message: IncidentMessage) -> str:
    """Return the parts of *message*, each under its heading."""
    return "\n\n".join(map(_part_text, message["parts"]))


def _part_text(part: MessagePart) -> str:
    return "\n".join((f"{part['heading']}:", *(f"- {line}" for line in part["lines"])))


def _secret(options: Options, name: str, file: str) -> str:
    """Return the option *name*, or else the first line of the file given in the option *file*."""
    if name in options or file not in options:
        return options.get(name, "")
    try:
        with open(options[file], encoding="utf-8") as opened:
            return opened.readline().rstrip("\r\n")
    except OSError as error:
        raise DeliveryError(f"cannot read {options[file]}: {error.strerror}") from None


def _tls_context(options: Options) -> ssl.SSLContext:
    try:
        return ssl.create_default_context(cafile=options.get("ca_file"))
    except OSError as error:
        raise DeliveryError(f"cannot read {options['ca_file']}: {error.strerror}") from None


def _reason(error: object) -> str:
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"its certificate is not trusted ({error.verify_message}); set the ca_file option"
    return str(getattr(error, "strerror", None) or error)


# --- mail -----------------------------------------------------------------------------------------


def send_mail(
    options: Options, recipient: str, message: IncidentMessage, done: Collection[str] = ()
) -> None:
    """Send *message* by SMTP or sendmail to the addresses that are not *done*."""
    to = recipient or options.get("to", "")
    addresses = [address for _, address in getaddresses([to]) if address]
    if not addresses:
        raise DeliveryError('no address is configured; add a recipient, or set the "to" option')
    if not (addresses := [address for address in addresses if address not in done]):
        return
    mail = EmailMessage(SMTP.clone(cte_type="7bit"))
    mail["From"] = options.get("from") or f"pcsx@{socket.gethostname()}"
    mail["To"] = to
    mail["Subject"] = _header_text(f"[{message['severity']}] {message['title']}")
    mail["Date"] = formatdate(usegmt=True)
    mail["Message-ID"] = f"<{message['id']}@pcsx.invalid>"  # lets mailboxes drop duplicates
    mail["Auto-Submitted"] = "auto-generated"
    mail.set_content(f"{message['title']}\n\n{plain_text(message)}\n")
    sender = getaddresses([mail["From"]])[0][1]
    if "server" in options:
        _send_by_smtp(options, mail, sender, addresses)
    else:
        _send_by_sendmail(options.get("sendmail", SENDMAIL), mail, sender, addresses)


def _header_text(text: str) -> str:
    """Return *text* without line breaks, and without encoded words, which may decode to them."""
    return " ".join(text.split()).replace("=?", "= ?")


def _send_by_sendmail(program: str, mail: EmailMessage, sender: str, addresses: list[str]) -> None:
    try:
        result = subprocess.run(
            [program, "-i", "-f", sender, "--", *addresses],
            input=mail.as_bytes(policy=mail.policy.clone(linesep="\n")),
            capture_output=True,
        )
    except OSError as error:
        text = f'cannot run {program}: {error.strerror}; install it, or set the "server" option'
        raise DeliveryError(text) from None
    if result.returncode:
        reason = (
            result.stderr.decode(errors="replace").strip() or f"exit status {result.returncode}"
        )
        is_permanent = result.returncode in (os.EX_DATAERR, os.EX_NOUSER, os.EX_NOHOST)
        raise DeliveryError(f"{program}: {reason}", REFUSED if is_permanent else UNREACHABLE)


def _send_by_smtp(options: Options, mail: EmailMessage, sender: str, addresses: list[str]) -> None:
    server = options["server"]
    endpoint = urlsplit(f"//{server}")
    host = endpoint.hostname or ""
    is_local = _is_loopback(endpoint.hostname or "")
    tls = options.get("tls")
    if not tls and endpoint.port == 465:
        tls = "tls"
    elif not tls:
        tls = "none" if is_local else "starttls"
    if "user" in options and tls == "none" and not is_local:
        raise DeliveryError("refusing to send a password without TLS; remove tls=none")

    if tls == "tls":
        port = endpoint.port or 465
    else:
        port = endpoint.port or (587 if "user" in options else 25)

    try:
        smtp = (
            smtplib.SMTP_SSL(host, port, timeout=RESPONSE_TIMEOUT_S, context=_tls_context(options))
            if tls == "tls"
            else smtplib.SMTP(host, port, timeout=RESPONSE_TIMEOUT_S)
        )
        if tls == "starttls":
            smtp.ehlo_or_helo_if_needed()
            if not smtp.has_extn("starttls"):
                raise DeliveryError(
                    f"{server} does not offer STARTTLS; set tls=none to send without encryption"
                )
            smtp.starttls(context=_tls_context(options))
        if "user" in options:
            _log_in(smtp, options["user"], _secret(options, "password", "password_file"))
        refused = smtp.send_message(mail, sender, addresses)
    except smtplib.SMTPRecipientsRefused as error:
        raise _refusal(server, error.recipients, ()) from None
    except smtplib.SMTPResponseException as error:
        answer = error.smtp_error
        text = answer.decode(errors="replace") if isinstance(answer, bytes) else answer
        is_about_message = isinstance(error, smtplib.SMTPDataError | smtplib.SMTPSenderRefused)
        status = _smtp_status(error.smtp_code, text) if is_about_message else UNREACHABLE
        raise DeliveryError(f"{server}: {error.smtp_code} {text}", status) from None
    except OSError as error:
        raise DeliveryError(f"{server}: {_reason(error)}") from None

    try:
        smtp.quit()
    except OSError:
        smtp.close()  # the server has accepted the mail
    if refused:
        raise _refusal(
            server, refused, [address for address in addresses if address not in refused]
        )


def _smtp_status(code: int, text: str) -> int:
    """Classify a reply. Class 5.7 is policy, such as a relay that does not serve this node."""
    if code < 500 or code in (530, 535):
        return DEFERRED
    return REFUSED if re.search(r"\b5\.7\.\d|relay", text, re.IGNORECASE) else REJECTED


def _refusal(
    server: str, replies: Mapping[str, tuple[int, bytes]], accepted: Collection[str]
) -> DeliveryError:
    """Return the error for the *replies* to refused addresses. The least final sets the status."""
    texts = {address: reply.decode(errors="replace") for address, (_, reply) in replies.items()}
    statuses = {
        address: DEFERRED if code == TOO_MANY_RECIPIENTS else _smtp_status(code, texts[address])
        for address, (code, _) in replies.items()
    }
    address = min(statuses, key=lambda name: (DEFERRED, REFUSED, REJECTED).index(statuses[name]))
    done = [*accepted, *(name for name, status in statuses.items() if status == REJECTED)]
    reason = f"{server}: {replies[address][0]} {texts[address]} (for {address})"
    return DeliveryError(reason, statuses[address], done)


def _log_in(smtp: smtplib.SMTP, user: str, password: str) -> None:
    """Try each mechanism that the server offers, until one succeeds.

    `SMTP.login` is of no use: it sends only ASCII, and it begins with CRAM-MD5, at which it gives
    up in FIPS mode.
    """
    smtp.ehlo_or_helo_if_needed()
    offered = smtp.esmtp_features.get("auth", "").upper().split()
    usable = [name for name in ("PLAIN", "LOGIN", "CRAM-MD5") if name in offered]
    if "CRAM-MD5" in usable and not _has_md5():
        usable.remove("CRAM-MD5")
    if not usable:
        raise DeliveryError(
            "the mail server offers no login method that this node can use (it offers "
            f"{', '.join(offered) or 'none'}); enable PLAIN or LOGIN on the server"
        )
    for mechanism in usable:
        code, answer = _authenticate(smtp, mechanism, user, password)
        if code in (235, 503):  # 503 means that the client is already authenticated
            return
    raise smtplib.SMTPAuthenticationError(code, answer)


def _has_md5() -> bool:
    try:
        hmac.new(b"any key will do here", digestmod="md5")
    except ValueError:
        return False
    return True


def _authenticate(
    smtp: smtplib.SMTP, mechanism: str, user: str, password: str
) -> tuple[int, bytes]:
    """Run one exchange of RFC 4954, and return the server's last reply."""

    def encode(text: str) -> str:
        return b64encode(text.encode()).decode()

    if mechanism == "PLAIN":
        credentials = encode(f"\0{user}\0{password}")
        code, answer = smtp.docmd("AUTH", f"PLAIN {credentials}")
        return smtp.docmd(credentials) if code == 334 else (code, answer)
    code, answer = smtp.docmd("AUTH", mechanism)
    responses = [user, password]
    if mechanism == "CRAM-MD5" and code == 334:
        digest = hmac.new(password.encode(), b64decode(answer), "md5").hexdigest()
        responses = [f"{user} {digest}"]
    for response in responses:
        if code == 334:
            code, answer = smtp.docmd(encode(response))
    return code, answer


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


# --- webhook --------------------------------------------------------------------------------------


def as_json(message: IncidentMessage) -> dict[str, object]:
    """Return *message* unchanged, plus its plain-text form under `text`."""
    return {**message, "text": f"{message['title']}\n\n{plain_text(message)}"}


def as_slack(message: IncidentMessage) -> dict[str, object]:
    """Return *message* as plain-text blocks, so that Slack interprets no markup or mentions."""

    def block(kind: str, text: str, max_length: int) -> dict[str, object]:
        return {
            "type": kind,
            "text": {"type": "plain_text", "text": _truncate(text, max_length), "emoji": False},
        }

    title = message["title"]
    parts = map(_part_text, message["parts"])
    return {
        "text": title.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;"),
        "mrkdwn": False,
        "blocks": [
            block("header", title, 150),
            *(block("section", text, SLACK_TEXT_MAX) for text in parts),
        ],
    }


def as_teams(message: IncidentMessage) -> dict[str, object]:
    """Return *message* as an Adaptive Card. Unlike a `TextBlock`, a `TextRun` has no Markdown."""

    def block(text: str, **style: str) -> dict[str, object]:
        return {"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": text, **style}]}

    body = [block(message["title"], weight="Bolder", size="Medium")]
    for part in message["parts"]:
        body.append(block(part["heading"], weight="Bolder"))
        bytes_left = TEAMS_PART_MAX
        for line in part["lines"]:
            if (bytes_left := bytes_left - len(json.dumps(block(line)))) < 0:
                body.append(block("To see the remaining events, run pcsx history and pcsx status"))
                break
            body.append(block(line))
    card = {
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "body": body,
    }
    kind = "application/vnd.microsoft.card.adaptive"
    attachment = {"contentType": kind, "contentUrl": None, "content": card}
    return {"type": "message", "attachments": [attachment]}


def _truncate(text: str, max_length: int) -> str:
    return text if len(text) <= max_length else f"{text[: max_length - 3]}..."


FORMS: Mapping[str, Callable[[IncidentMessage], dict[str, object]]] = {
    "json": as_json,
    "slack": as_slack,
    "teams": as_teams,
}


class _NoRedirects(HTTPRedirectHandler):
    """Refuses redirects, which would drop the message and leak the token to another server."""

    def redirect_request(self, *_: object, **__: object) -> None:
        return None


def _http_status(code: int) -> int:
    """Classify an HTTP status. Credentials and redirects can be fixed in the alert's options."""
    if code == 403:
        return REFUSED
    is_permanent = 400 <= code < 500 and code not in (401, 407, 408, 409, 423, 425, 429)
    return REJECTED if is_permanent else DEFERRED


def _shown_host(url: SplitResult) -> str:
    """Return the host of *url* for an error, unless it may be a part of the password.

    A `/`, `?` or `#` in a password ends the host, so the `@` then comes after it.
    """
    is_doubtful = "@" in url.path + url.query + url.fragment
    return "the webhook" if is_doubtful else url.netloc.rpartition("@")[2]


def post(
    options: Options, _recipient: str, message: IncidentMessage, _done: Collection[str] = ()
) -> None:
    """Post *message* to the URL in *options*. Errors show only the host, as the URL is secret."""
    url = _secret(options, "secret_url", "url_file").strip()
    parts = urlsplit(url)
    if parts.scheme not in ("http", "https") or not parts.hostname:
        raise DeliveryError("no URL is configured; set the secret_url or url_file option")

    host = parts.netloc.rpartition("@")[2]
    shown = _shown_host(parts)
    format_name = options.get("format") or ("slack" if host == "hooks.slack.com" else "json")

    headers = {"Content-Type": "application/json", "User-Agent": "pcsx"}
    if "token" in options:
        headers["Authorization"] = f"Bearer {options['token']}"
    elif parts.username is not None:
        account = f"{unquote(parts.username)}:{unquote(parts.password or '')}"
        headers["Authorization"] = f"Basic {b64encode(account.encode()).decode()}"

    body = json.dumps(FORMS[format_name](message)).encode()
    opener = build_opener(_NoRedirects, HTTPSHandler(context=_tls_context(options)))
    try:
        request = Request(parts._replace(netloc=host).geturl(), body, headers)
        opener.open(request, timeout=RESPONSE_TIMEOUT_S).close()
    except HTTPError as error:
        reason = f"{shown} responded with status {error.code}"
        raise DeliveryError(reason, _http_status(error.code)) from None
    except OSError as error:
        reason = _reason(error.reason if isinstance(error, URLError) else error)
        raise DeliveryError(f"{shown}: {reason}") from None
    except (HTTPException, ValueError) as error:  # their texts may quote the URL or the token
        hint = "" if shown == host else "; in a password, encode /, ? and # as %2F, %3F and %23"
        reason = f"{shown}: invalid URL, token or response ({type(error).__name__}){hint}"
        raise DeliveryError(reason) from None


def main() -> int:
    """Deliver the message on standard input; return the exit status."""
    request = json.load(sys.stdin.buffer)
    deliver = send_mail if sys.argv[1] == "mail" else post
    try:
        deliver(
            request["options"], request["recipient"], request["message"], request.get("done", ())
        )
    except DeliveryError as error:
        print(" ".join(str(error).split()), file=sys.stderr)
        sys.stdout.buffer.write("".join(f"{address}\n" for address in error.done).encode())
        return error.status
    except ValueError as error:
        print(f"an address or an option is invalid ({type(error).__name__})", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
