"""Runs the examples of the page for Java. Usage: page.py CLASSPATH, with PageExample.java compiled."""
import os
import pathlib
import subprocess
import sys
import tempfile

from clients.conformance import pages
from rig import throw_away_node

NEED_A_FRAMEWORK = (  # tests/frameworks/java runs these
    "Spring", "ShedLock", "JPA without Spring", "Spring and ShedLock", "HTTP status codes", "Test a locked method")
WRAPPER = """
import static org.junit.jupiter.api.Assertions.*;
import dev.fencelock.*;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Executors;
public class First extends page.PageExample {
    public static void main(String[] arguments) throws Exception { %s }
}
"""


def tables_of_options():
    statements = {"Client options": "new ClientOptions()%s;",
                  "Lock options": 'client.acquire("option/" + n++, Duration.ZERO, new LockOptions()%s).close();',
                  "Leader election": 'client.election("option", new ElectionOptions()%s).close();',
                  "Fence options": "%s;"}
    code = """int n = 0;
        String secret = "secret";
        Lock lock = client.acquire("one", Duration.ZERO), other = client.acquire("other", Duration.ZERO);
    """
    code += "\n".join(statement % example for section, statement in statements.items()
                      for example in pages.option_examples("java", section))
    return pages.Example("The tables of options", code)


def program(code):
    return code if code.startswith("import") else WRAPPER % code


with throw_away_node() as endpoints, tempfile.TemporaryDirectory() as directory:
    examples = [one for one in pages.examples("java", "java", endpoints)
                if one.title not in (*pages.NEED_A_DATABASE, *NEED_A_FRAMEWORK)] + [tables_of_options()]
    sources = [pathlib.Path(directory, f"example{i}", "First.java") for i in range(len(examples))]
    for source, example in zip(sources, examples):
        print(f"{source.parent.name}: {example.title}", flush=True)
        source.parent.mkdir()
        source.write_text(f"package {source.parent.name};\n{program(example.code)}")
    subprocess.run(["javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", sys.argv[1], *sources], check=True)
    subprocess.run(["java", "-XX:TieredStopAtLevel=1", "-cp", f"{directory}:{sys.argv[1]}", "page.PageExample",
                    *(f"{source.parent.name}.First" for source in sources)],
                   check=True, env={**os.environ, "FENCELOCK_ENDPOINTS": endpoints})
