"""With OpenSSL 4, the product builds without a warning, and the unit tests of TLS and credentials pass."""
import os
import unittest
from pathlib import Path

from machine import HERE, TOP, output

TESTS = ["net_tls", "gateway_files", "fuzz_certificate", "fuzz_credentials"]


class NewOpenssl(unittest.TestCase):
    def test_the_product_builds_and_tls_works(self):
        prefix = Path(output(TOP / "scripts/conda-env", "openssl=4")).parent
        build = HERE / "openssl-4"
        if not (build / "build.ninja").exists():
            output("meson", "setup", "-Dwerror=true", "-Doptimization=0", "-Ddebug=false", build, TOP,
                   env={**os.environ, "PKG_CONFIG_PATH": str(prefix / "lib/pkgconfig")})
        output("ninja", "-C", build, "--quiet", "-j2", "-k0", "product", "tests/unit/test_net_tls",
               "tests/unit/test_gateway_files", "tests/fuzz/fuzz_certificate", "tests/fuzz/fuzz_credentials")
        for program in "bin/fencelockd", "tests/unit/test_net_tls":
            self.assertIn("libssl.so.4", output("ldd", build / program))
        output("meson", "test", "-C", build, "--no-rebuild", "--print-errorlogs", *TESTS)


if __name__ == "__main__":
    unittest.main(verbosity=2)
