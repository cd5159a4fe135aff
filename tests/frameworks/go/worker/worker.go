// worker RECIPE: see ../../payments.py. ../paying.py fills in the code of the pages.
package main

import (
	"bufio"
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	_ "github.com/lib/pq"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"
	"gorm.io/gorm/schema"

	"frameworks/shop"
)

// The models for GORM.
type (
	Account = shop.Account
	Payment = shop.Payment
	Invoice struct {
		ID               string
		AccountID, Cents int64
		Paid             bool
		Account          Account
	}
)

var (
	recipe  = os.Args[1]
	url     = os.Getenv("DATABASE_URL") + "?sslmode=disable"
	client  = must(fencelock.NewClient(fencelock.Options{Timeout: time.Minute}))
	pool    = must(pgxpool.New(context.Background(), url))
	queries = shop.New(pool)
	sqlxDB  = sqlx.MustOpen("postgres", url)
	gormDB  = must(gorm.Open(postgres.Open(url),
		&gorm.Config{PrepareStmt: true, Logger: logger.Discard, NamingStrategy: schema.NamingStrategy{SingularTable: true}}))
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func main() {
	sqlxDB.SetMaxOpenConns(4)
	must(gormDB.DB()).SetMaxOpenConns(4)
	fmt.Println("ready")
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		go answer(strings.Fields(input.Text()))
	}
}

func answer(words []string) {
	if words[0] == "busy" {
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() { _, _ = loadBalance("none") })
		}
		all.Wait()
	} else if err := serve(context.Background(), words[0], words[1], words[2]); err != nil {
		fmt.Printf("%s error %q\n", words[1], err)
		return
	}
	fmt.Println(words[1], "ok")
}

// loadBalance uses the pool of the recipe.
func loadBalance(invoiceID string) (balance int64, err error) {
	switch recipe {
	case "gorm":
		var invoice Invoice
		err := gormDB.Preload("Account").First(&invoice, "id = ?", invoiceID).Error
		return invoice.Account.Balance, err
	case "pgx", "pgx-claim":
		invoice, err := queries.GetInvoice(context.Background(), invoiceID)
		return invoice.Balance, err
	}
	err = sqlxDB.Get(&balance, "SELECT balance FROM account JOIN invoice ON account.id = account_id WHERE invoice.id = $1", invoiceID)
	return balance, err
}

func step(invoiceID, name string) {
	must(http.Get(os.Getenv("STEPS") + "/" + invoiceID + "/" + name)).Body.Close()
}

// A request adds the steps of a transfer or of a job to the recipe's transaction.
type request struct {
	mode          string
	cachedBalance int64
	isTransfer    bool
	job           *fencelock.Lock
}

func serve(ctx context.Context, command, invoiceID, mode string) error {
	cachedBalance, err := loadBalance(invoiceID)
	if err != nil {
		return err
	}
	work := request{mode: mode, cachedBalance: cachedBalance, isTransfer: command == "transfer"}
	if command == "bill" {
		return client.WithLock(ctx, "billing", func(ctx context.Context, job *fencelock.Lock) error {
			work.job = job
			return work.bill(ctx, invoiceID)
		}, fencelock.Wait(time.Minute))
	}
	step(invoiceID, "loaded")
	pay := work.payment(invoiceID)
	if work.isTransfer {
		// TRANSFER
		return err
	}
	// LOOP
	return err
}

func (work request) bill(ctx context.Context, key string) error {
	connection := must(pgx.Connect(ctx, url)) // an unused pool may have connections from before a restart
	defer connection.Close(ctx)
	rows := must(connection.Query(ctx, "SELECT id, 'account/' || account_id FROM invoice WHERE NOT paid ORDER BY id"))
	open := must(pgx.CollectRows(rows, pgx.RowToStructByPos[struct{ ID, Lock string }]))
	step(key, "loaded")
	for _, due := range open {
		if err := client.WithLock(ctx, due.Lock, work.payment(due.ID), fencelock.Wait(30*time.Second)); err != nil {
			return err
		}
	}
	return nil
}

func (work request) beforeRead(ctx context.Context, tx any) error {
	if work.job == nil {
		return nil
	}
	return fencelock.ClaimIn(ctx, tx, work.job)
}

func (work request) beforeWrite(ctx context.Context, tx any) (err error) {
	if !work.isTransfer {
		return nil
	}
	const credit = "UPDATE account SET balance = balance + 10 WHERE id = 9"
	switch tx := tx.(type) {
	case *sql.Tx:
		_, err = tx.ExecContext(ctx, credit)
	case pgx.Tx:
		_, err = tx.Exec(ctx, credit)
	case *gorm.DB:
		err = tx.Exec(credit).Error
	}
	return err
}

func (work request) payment(invoiceID string) func(context.Context, *fencelock.Lock) error {
	return func(ctx context.Context, lock *fencelock.Lock) error {
		step(invoiceID, "locked")
		if work.mode == "unclaimed" {
			ctx = context.WithoutCancel(ctx)
		}
		switch recipe + " " + work.mode {
		// RECIPES
		}
		panic("no such recipe")
	}
}

// unfenced stands for Fenced in the control.
func unfenced(ctx context.Context, db *sql.DB, work func(context.Context, *sql.Tx) error) error {
	tx := must(db.Begin())
	defer tx.Rollback()
	if err := work(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}
