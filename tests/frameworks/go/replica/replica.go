// replica RECIPE: see ../../replicas.py. ../scheduling.py adds the examples, and fills in the control.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"time"

	fencelock "github.com/fencelock/fencelock/clients/go"
	"github.com/go-co-op/gocron/v2"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/jonboulle/clockwork"
)

var (
	ahead    = must(time.ParseDuration(os.Getenv("CLOCK_AHEAD_MS") + "ms"))
	client   = must(fencelock.NewClient(fencelock.Options{}))
	db       = must(sql.Open("pgx", os.Getenv("DATABASE_URL")))
	clock    = skewedClock{clockwork.NewRealClock()}
	withSkew = gocron.WithClock(clock)
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

type skewedClock struct{ clockwork.Clock }

func (skewedClock) Now() time.Time                    { return time.Now().Add(ahead) }
func (c skewedClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }
func (c skewedClock) Until(t time.Time) time.Duration { return t.Sub(c.Now()) }

func main() {
	if os.Args[1] == "elector" {
		scheduler, _, err := newElectedScheduler(client)
		run(must(scheduler, err))
	} else {
		run(must(gocron.NewScheduler(withSkew)))
	}
}

func run(scheduler gocron.Scheduler) {
	var err error
	switch os.Args[1] {
	case "locker":
		err = scheduleWithLocker(scheduler, client, db)
	case "control":
		// CONTROL
	default:
		err = scheduleReport(scheduler, client, db)
	}
	must(scheduler, err).Start()
	select {}
}
