"""The certificate that a server presents."""

import datetime
import socket
import ssl

from cryptography import x509


def life(address, port):
    """Returns the time until it expires."""
    return certificate(address, port).not_valid_after_utc - datetime.datetime.now(datetime.UTC)


def uris(address: str, port: int) -> list[str]:
    names = certificate(address, port).extensions.get_extension_for_class(x509.SubjectAlternativeName)
    return names.value.get_values_for_type(x509.UniformResourceIdentifier)


def certificate(address: str, port: int) -> x509.Certificate:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    with socket.create_connection((address, port), timeout=5) as line:
        if port == 4222:  # a broker speaks first, and without TLS
            while not (part := line.recv(4096)).endswith(b"\r\n"):
                if not part:
                    raise ConnectionError(f"{address}:{port} closed the connection before its INFO")
        with context.wrap_socket(line) as encrypted:
            return x509.load_der_x509_certificate(encrypted.getpeercert(binary_form=True))
