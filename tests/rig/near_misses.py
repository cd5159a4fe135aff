"""Wrong values that a careless comparison would take for the right one."""


def near_misses(text):
    """One character more, less or different, at each end and in the middle. Digits stay digits."""
    def changed(at):
        other = "78" if text[at].isdigit() else "ab"
        return text[:at] + other[text[at] == other[0]] + text[at + 1:]
    return [text + text[-1], text[0] + text, text[:-1], text[1:], *map(changed, (0, len(text) // 2, len(text) - 1))]


def near_hosts(host):
    """Also the names above and below a host name."""
    return [*near_misses(host), f"{host}.example", f"sub.{host}", *host.split(".", 1)[1:]]
