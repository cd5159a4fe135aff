"""A CA that an organisation gives to a team, made with openssl."""
from rig import run

P256 = "ec -pkeyopt ec_paramgen_curve:P-256"


def make_foreign_ca(directory, extension="", root_extension="", key=P256, days=1800, root_days=3650):
    """Writes an intermediate CA to ca.key and ca.crt, which also has its root."""
    directory.mkdir()
    (directory / "extensions").write_text(
        f"basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign\n{extension}\n")
    root_options = f"-addext '{root_extension}'" if root_extension else ""
    run("sh", "-ec", f"""
        openssl req -newkey {P256} -nodes -x509 -keyout root.key -out root.crt -subj /CN=Root -days {root_days} \
            {root_options}
        openssl req -newkey {key} -nodes -keyout ca.key -out ca.csr -subj /CN=Issuing
        openssl x509 -req -in ca.csr -CA root.crt -CAkey root.key -days {days} -extfile extensions -out ca.crt
        cat root.crt >> ca.crt""", cwd=directory)
