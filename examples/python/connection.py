"""How to reach a coordinator: TLS, a token or a certificate, with the flags of `quorate`."""

import codecs
import os
from pathlib import Path

import grpc

FILES = {
    "ca": "authority of the coordinators; turns TLS on",
    "token": "token of a user",
    "cert": "certificate of a user",
    "key": "key of that certificate",
}


def parse_arguments(parser):
    """Parses the command line, with the flags that `open_channel` needs."""
    parser.add_argument(
        "--coordinators",
        default=os.environ.get("QUORATE_COORDINATORS") or "127.0.0.1:7420",
        help="host:port,host:port,... (QUORATE_COORDINATORS)",
    )
    for name, about in FILES.items():
        variable = f"QUORATE_{name.upper()}_FILE"
        default, about = os.environ.get(variable) or None, f"{about} ({variable})"
        parser.add_argument(f"--{name}-file", type=Path, default=default, help=about)
    options = parser.parse_args()
    if bool(options.cert_file) != bool(options.key_file):
        parser.error("--cert-file and --key-file go together")
    if (options.token_file or options.cert_file) and not options.ca_file:
        parser.error("a token or certificate is sent over TLS only: give --ca-file")
    try:
        credentials(options)
    except (OSError, ValueError) as error:
        parser.error(str(error))
    return options


def open_channel(api, address, options):
    """A channel of `grpc` or `grpc.aio`. Each reads the files anew, so they can be renewed."""
    settings = [("grpc.use_local_subchannel_pool", 1)]  # no back-off from earlier channels
    if options.ca_file:
        return api.secure_channel(address, credentials(options), settings)
    return api.insecure_channel(address, settings)


def credentials(options):
    files = (options.ca_file, options.key_file, options.cert_file)
    tls = grpc.ssl_channel_credentials(*(file and read_pem(file) for file in files))
    if not options.token_file:
        return tls
    content = options.token_file.read_bytes()
    is_wide = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))  # from PowerShell
    token = content.decode("utf-16" if is_wide else "utf-8-sig", "replace").strip()
    if not (token and token.isascii() and token.isprintable()):
        raise ValueError(f"{options.token_file} does not hold a token")
    # Every call then has the header `authorization: Bearer TOKEN`.
    return grpc.composite_channel_credentials(tls, grpc.access_token_call_credentials(token))


def read_pem(file):
    content = file.read_bytes()
    if b"-----BEGIN " not in content:
        raise ValueError(f"{file} is not a PEM file")
    return content
