// main-job FENCELOCK ETCD. bench/compare/main_job.py describes it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"compare/load"
	fencelock "github.com/fencelock/fencelock/clients/go"
	etcd "go.etcd.io/etcd/client/v3"
)

const leaseSeconds = 3600

var ctx = context.Background()

type worker struct {
	connection
	account                                  string
	names                                    []string
	readSQL, writeSQL, advisorySQL, fenceSQL string
}

func (w *worker) work(tx transaction) {
	tx.exec(w.writeSQL, tx.number(w.readSQL, w.account)+1, w.account)
}

// workAfter begins a transaction with `first`.
func (w *worker) workAfter(first func(transaction)) {
	w.run(func(tx transaction) {
		first(tx)
		w.work(tx)
	})
}

func (w *worker) advisory() {
	var names []any
	for _, name := range w.names {
		names = append(names, name)
	}
	w.workAfter(func(tx transaction) { tx.exec(w.advisorySQL, names...) })
	w.releaseAdvisoryLocks()
}

func (w *worker) etcd(client *etcd.Client, lease etcd.LeaseID) {
	var areFree []etcd.Cmp
	var puts, deletes []etcd.Op
	for _, name := range w.names {
		areFree = append(areFree, etcd.Compare(etcd.CreateRevision(name), "=", 0))
		puts = append(puts, etcd.OpPut(name, "", etcd.WithLease(lease)))
		deletes = append(deletes, etcd.OpDelete(name))
	}
	granted := must(client.Txn(ctx).If(areFree...).Then(puts...).Commit())
	if !granted.Succeeded {
		load.Check(errors.New("etcd's lock is held"))
	}
	var rows []any
	for _, name := range w.names {
		rows = append(rows, name, granted.Header.Revision)
	}
	w.workAfter(func(tx transaction) { tx.exec(w.fenceSQL, rows...) })
	must(client.Txn(ctx).Then(deletes...).Commit())
}

func (w *worker) withLock(client *fencelock.Client, block func(context.Context, *fencelock.Lock) error) {
	if wait := fencelock.Wait(time.Minute); len(w.names) == 1 {
		load.Check(client.WithLock(ctx, w.names[0], block, wait))
	} else {
		load.Check(client.WithLockAll(ctx, fencelock.Set(w.names...), block, wait))
	}
}

func (w *worker) fenced(ctx context.Context, lock *fencelock.Lock) error {
	return w.runFenced(ctx, lock, w.work)
}

func (w *worker) claim(ctx context.Context, lock *fencelock.Lock) error {
	w.workAfter(func(tx transaction) { load.Check(fencelock.ClaimIn(ctx, tx.native(), lock)) })
	return nil
}

func must[T any](result T, err error) T {
	load.Check(err)
	return result
}

func main() {
	client := must(fencelock.NewClient(fencelock.Options{Endpoints: os.Args[1]}))
	previousClient := must(fencelock.NewClient(fencelock.Options{Endpoints: os.Args[3]}))
	etcdClient := must(etcd.NewFromURL(os.Args[2]))
	lease := must(etcdClient.Grant(ctx, leaseSeconds)).ID
	connections := map[string]connection{}
	load.Serve(func(_ int, word string) load.Guard {
		parts := strings.Split(word, ":")
		database, port, way, names := parts[0], parts[1], parts[2], strings.Split(parts[3], ",")
		key := port + ":" + names[0]
		if connections[key] == nil {
			connections[key] = connect(database, port)
		}
		sql := func(purpose string) string { return os.Getenv(fmt.Sprint(database, "_", purpose, "_", len(names))) }
		w := &worker{connections[key], names[0], slices.Clone(names), sql("read"), sql("write"), sql("advisory"), sql("fence")}
		job := map[string]func(){
			"bare":     func() { w.run(w.work) },
			"advisory": w.advisory,
			"etcd":     func() { w.etcd(etcdClient, lease) },
			"fenced":   func() { w.withLock(client, w.fenced) },
			"previous": func() { w.withLock(previousClient, w.fenced) },
			"claim":    func() { w.withLock(client, w.claim) },
		}[way]
		turn, jobs := parts[4], 0
		return func(func()) error {
			if jobs++; turn != "" {
				suffix := fmt.Sprint("/", turn, "/", jobs)
				for i, name := range names {
					w.names[i] = name + suffix
				}
			}
			job()
			return nil
		}
	})
}
