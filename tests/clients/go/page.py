"""Runs the examples of the Go package's page, today's and those of the releases.

    page.py MODULE    a directory whose go.mod requires the package
"""
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from clients.conformance import pages
from rig import ROOT, throw_away_node

# What the examples leave to the application. Each of these functions ends its example.
APPLICATION = """package main
import ("context"; "errors"; "testing"; "time"
    fencelock "github.com/fencelock/fencelock/clients/go"
    "github.com/fencelock/fencelock/clients/go/fencelocktest")
var reached = errors.New("the application's function ran")
func schedule(context.Context, uint64) error { return reached }
var transfer = schedule
var invoiceIDs = []string{"INV-55102"}
func payInvoice(context.Context, *fencelock.Lock, string) error { return reached }
func show(...any) error { return reached }
type transaction struct{}
func (transaction) ExecContext(context.Context, string, ...any) (any, error) { return nil, reached }
var tx transaction
func run(t *testing.T, example func(context.Context, *fencelock.Client, *fencelock.Lock) error) {
    ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
    defer cancel()
    client := fencelocktest.New(t).Client(t)
    err := client.WithLock(ctx, "invoice/1", func(ctx context.Context, lock *fencelock.Lock) error {
        return example(ctx, client, lock)
    })
    if err != reached { t.Fatal(err) }
}
"""
FRAGMENT = """func Test%d(t *testing.T) {
    run(t, func(ctx context.Context, client *fencelock.Client, lock *fencelock.Lock) error {
%s
        return %s
    })
}
"""

# Acquires with each lock option, and compiles the other tables of options.
OPTIONS = """package main
import ("context"; "database/sql"; "fmt"; "log"; "testing"; "time"
    . "github.com/fencelock/fencelock/clients/go"
    "github.com/fencelock/fencelock/clients/go/fencelocktest")
var (secret string; other Grant)
var _ = []any{[]Options{%s}, []ElectionOptions{%s}, []HistoryOptions{%s}, [][]FenceOption{%s}}
func TestOptions(t *testing.T) {
    client := fencelocktest.New(t).Client(t)
    for i, options := range [][]LockOption{%s} {
        if _, err := client.Acquire(context.Background(), fmt.Sprint(i), options...); err != nil { t.Error(i, err) }
    }
}
""" % tuple(", ".join(f"{{{example}}}" for example in pages.option_examples("go", section)) for section in (
    "Client options", "Leader election", "Queries and watches", "Fence options", "Lock options"))

with throw_away_node() as endpoints, tempfile.TemporaryDirectory() as directory:
    tests, programs = APPLICATION, 0
    for i, (_, code) in enumerate(pages.examples("go", "go", endpoints)):
        if code.startswith("package main"):
            programs += 1
            Path(directory, f"program{i}.go").write_text(code.replace("func main()", f"func main{i}()"))
            tests += f"func Test{i}(*testing.T) {{ main{i}() }}\n"
        elif not re.search(r"fencelock\.(Fenced|Claim|IsRetryable)", code):  # tests/frameworks has their database
            tests += FRAGMENT % (i, code, "reached" if "t.Fatal" in code else "err")
    Path(directory, "page_test.go").write_text(tests)
    Path(directory, "options_test.go").write_text(OPTIONS)
    shutil.copy(Path(sys.argv[1], "go.mod"), directory)
    done = subprocess.run(["go", "test", "-v", "-vet=off"], cwd=directory, stdout=subprocess.PIPE, text=True,
                          env=dict(os.environ, GOPROXY="off", GOTOOLCHAIN="local", GOWORK="off"))
    print(done.stdout)
    done.check_returncode()
    assert done.stdout.count("settle the invoice with token") == programs > 0

with tempfile.TemporaryDirectory() as directory:  # tests/platforms/from_git.py has the other command
    page = Path(ROOT, "clients/go/README.md").read_text()
    install, program = re.search(r"```sh\n(go mod edit.*?)```.*?```go\n(.*?)```", page, re.DOTALL).groups()
    Path(directory, "main.go").write_text(program)
    commands = "go mod init first\n" + install.replace("/path/to/fencelock", '"$0"') + "go build -buildvcs=false"
    subprocess.run(["sh", "-ec", commands, ROOT], cwd=directory, check=True,
                   env=dict(os.environ, GOPROXY="off", GOTOOLCHAIN="local", GOWORK="off"))
