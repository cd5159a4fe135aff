"""Certificates and revocation lists that `fencelock cert` would never make."""
import datetime
import ipaddress
import os

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

PEM = serialization.Encoding.PEM
SERVER, CLIENT = x509.ExtendedKeyUsageOID.SERVER_AUTH, x509.ExtendedKeyUsageOID.CLIENT_AUTH
KINDS = {"DNS": x509.DNSName, "URI": x509.UniformResourceIdentifier, "email": x509.RFC822Name,
         "IP": lambda text: x509.IPAddress(ipaddress.ip_address(text))}
NOW = datetime.datetime.now(datetime.timezone.utc)
CURRENT, PAST, FUTURE = (-1, 9), (-9, -1), (1, 9)  # days from now


def dates(days):
    return [NOW + datetime.timedelta(days=day) for day in days]


def lax_openssl(directory):
    """Variables with which OpenSSL allows all that it can, so that its defaults do not hide a missing rule of ours."""
    path = os.path.join(directory, "openssl.cnf")
    with open(path, "w") as file:
        file.write("openssl_conf = init\n[init]\nssl_conf = ssl\n[ssl]\nsystem_default = lax\n[lax]\n"
                   "MinProtocol = TLSv1\nCipherString = ALL:eNULL:@SECLEVEL=0\nOptions = ClientRenegotiation\n")
    return {"OPENSSL_CONF": path}


class Certificate:
    """Without an issuer, it signs itself. The file `path` has its key and its chain."""

    def __init__(self, directory, subject, *names, issuer=None, is_ca=True, days=CURRENT, uses=(), key=None):
        self.directory, self.serial = directory, x509.random_serial_number()
        self.key = key or ec.generate_private_key(ec.SECP256R1())
        self.subject = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, subject)])
        signer = issuer or self
        begin, end = dates(days)
        draft = (x509.CertificateBuilder().subject_name(self.subject).issuer_name(signer.subject)
                 .public_key(self.key.public_key()).serial_number(self.serial)
                 .not_valid_before(begin).not_valid_after(end)
                 .add_extension(x509.BasicConstraints(is_ca, None), True))
        if names:
            parts = (name.split(":", 1) for name in names)
            draft = draft.add_extension(x509.SubjectAlternativeName([KINDS[kind](text) for kind, text in parts]), False)
        if uses:
            draft = draft.add_extension(x509.ExtendedKeyUsage(uses), False)
        self.pem = draft.sign(signer.key, hashes.SHA256()).public_bytes(PEM).decode()
        self.chain = self.pem + (issuer.chain if issuer else "")
        secret = self.key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode()
        self.path = os.path.join(directory, f"{self.serial:x}.pem")
        with open(self.path, "w") as file:
            file.write(secret + self.chain)

    def issue(self, *names, subject="leaf", **more):
        """ca.issue("DNS:a.example", "IP:127.0.0.1")"""
        return Certificate(self.directory, subject, *names, issuer=self,
                           **{"is_ca": False, "uses": (SERVER, CLIENT)} | more)

    def issue_ca(self, subject, **more):
        return Certificate(self.directory, subject, issuer=self, **more)

    def revocations(self, *revoked, days=CURRENT, reason="key_compromise", is_delta=False):
        begin, end = dates(days)
        draft = x509.CertificateRevocationListBuilder().issuer_name(self.subject).last_update(begin).next_update(end)
        for certificate in revoked:
            entry = x509.RevokedCertificateBuilder().serial_number(certificate.serial).revocation_date(begin)
            entry = entry.add_extension(x509.CRLReason(x509.ReasonFlags[reason]), False)
            draft = draft.add_revoked_certificate(entry.build())
        if is_delta:
            draft = draft.add_extension(x509.DeltaCRLIndicator(1), True)
        return draft.sign(self.key, hashes.SHA256()).public_bytes(PEM).decode()
