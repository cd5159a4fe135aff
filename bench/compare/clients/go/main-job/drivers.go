package main

import (
	"context"
	"database/sql"

	"compare/load"
	fencelock "github.com/fencelock/fencelock/clients/go"
	_ "github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5"
)

// A connection hides the differences between pgx and database/sql. Any error ends the program.
type connection interface {
	run(work func(transaction))
	runFenced(ctx context.Context, lock *fencelock.Lock, work func(transaction)) error
	releaseAdvisoryLocks()
}

type transaction interface {
	exec(text string, values ...any)
	number(text string, values ...any) int
	native() any
}

func connect(database, port string) connection {
	if database == "postgresql" {
		return postgres{must(pgx.Connect(ctx, "postgres://fencelock@127.0.0.1:"+port+"/postgres?sslmode=disable"))}
	}
	// Without interpolateParams, each statement would take a second round trip.
	return mariadb{must(sql.Open("mysql", "root@tcp(127.0.0.1:"+port+")/payouts?interpolateParams=true"))}
}

type postgres struct{ conn *pgx.Conn }
type postgresTx struct{ tx pgx.Tx }

func (p postgres) run(work func(transaction)) {
	tx := must(p.conn.Begin(ctx))
	work(postgresTx{tx})
	load.Check(tx.Commit(ctx))
}

func (p postgres) runFenced(ctx context.Context, lock *fencelock.Lock, work func(transaction)) error {
	return fencelock.FencedPgx(ctx, p.conn, lock, func(_ context.Context, tx pgx.Tx) error {
		work(postgresTx{tx})
		return nil
	})
}

func (postgres) releaseAdvisoryLocks() {} // they end with the transaction

func (p postgresTx) exec(text string, values ...any) { must(p.tx.Exec(ctx, text, values...)) }
func (p postgresTx) native() any                     { return p.tx }

func (p postgresTx) number(text string, values ...any) (result int) {
	load.Check(p.tx.QueryRow(ctx, text, values...).Scan(&result))
	return result
}

type mariadb struct{ db *sql.DB } // it has one caller, and so one connection
type mariadbTx struct{ tx *sql.Tx }

func (m mariadb) run(work func(transaction)) {
	tx := must(m.db.Begin())
	work(mariadbTx{tx})
	load.Check(tx.Commit())
}

func (m mariadb) runFenced(ctx context.Context, lock *fencelock.Lock, work func(transaction)) error {
	return fencelock.Fenced(ctx, m.db, lock, func(_ context.Context, tx *sql.Tx) error {
		work(mariadbTx{tx})
		return nil
	})
}

func (m mariadb) releaseAdvisoryLocks() { must(m.db.Exec("DO RELEASE_ALL_LOCKS()")) }

func (m mariadbTx) exec(text string, values ...any) { must(m.tx.Exec(text, values...)) }
func (m mariadbTx) native() any                     { return m.tx }

func (m mariadbTx) number(text string, values ...any) (result int) {
	load.Check(m.tx.QueryRow(text, values...).Scan(&result))
	return result
}
