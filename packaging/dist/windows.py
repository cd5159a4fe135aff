"""How the library for Windows is compiled. A file in compat/windows/src takes the place of its namesake in src."""
import re
from pathlib import Path

from targets import HERE, TOP

COMPAT = HERE / "compat/windows"
ADDED_SOURCES = sorted(COMPAT.glob("*.c"))
# `long` has 32 bits here, and these warnings show where the code expects 64.
COMPILE = [f"-I{COMPAT}", "-include", "linux_api.h", "-DWIN32_LEAN_AND_MEAN", "-DNOGDI", "-DNGHTTP2_STATICLIB",
           "-D_POSIX_THREAD_SAFE_FUNCTIONS", "-Wall", "-Wshorten-64-to-32", "-Werror",
           "-Wno-unused-command-line-argument",
           "-D__X86INTRIN_H"]  # ./libraries says why
LINK = ["-shared", "-s", "-Wl,--gc-sections",
        "-lws2_32", "-lcrypt32", "-liphlpapi", "-luserenv", "-ldbghelp", "-lole32"]
# The headers that Windows lacks, and where their declarations are.
HEADERS = {
    **dict.fromkeys(["arpa/inet.h", "netdb.h", "netinet/in.h", "sys/socket.h"], "ws2tcpip.h"),
    **dict.fromkeys(["endian.h", "sys/random.h"], "linux_api.h"),
    "semaphore.h": "../macos/semaphore.h",
}


def source_for(file: Path) -> Path:
    if file.is_relative_to(TOP) and (counterpart := COMPAT / file.relative_to(TOP)).exists():
        return counterpart
    return file


def write_if_changed(file: Path, text: str) -> Path:
    file.parent.mkdir(parents=True, exist_ok=True)
    if not file.exists() or file.read_text() != text:
        file.write_text(text)
    return file


def write_headers(folder: Path) -> Path:
    for name, actual in HEADERS.items():
        write_if_changed(folder / name, f"#include <{actual}>\n")
    return folder


def write_exports(version_script: Path, file: Path) -> Path:
    """Without this list, the linker would also export OpenSSL's assembly functions."""
    names = re.findall(r"^\s+(\w+);", version_script.read_text(), re.MULTILINE)
    return write_if_changed(file, "\n".join(["EXPORTS", *names, ""]))


def write_node_imports(file: Path) -> Path:
    """Takes Node-API from the program that loads the addon. An import library would require its name to be node.exe."""
    code = "".join(source.read_text() for source in (TOP / "clients/node/addon").glob("*.c"))
    names = sorted(set(re.findall(r"\b(napi_\w+)\(", code)))
    return write_if_changed(file, "\n".join([
        "#include <windows.h>", *(f"FARPROC __imp_{name};" for name in names),
        "__attribute__((constructor)) static void import_node_api(void) {",
        *(f'    __imp_{name} = GetProcAddress(GetModuleHandleW(NULL), "{name}");' for name in names), "}", ""]))
