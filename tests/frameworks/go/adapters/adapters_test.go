// What ClaimIn and FencedPgx do with each object of a framework. The PG* variables name a database with the kit.
package adapters

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"strings"
	"testing"

	fencelock "github.com/fencelock/fencelock/clients/go"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/jmoiron/sqlx"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"frameworks/shop"
)

var (
	ctx  = context.Background()
	pool = must(pgxpool.New(ctx, ""))
	orm  = must(gorm.Open(postgres.Open(""), &gorm.Config{PrepareStmt: true}))
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type grant struct {
	*testing.T // for the name
	token      uint64
}

func (g grant) Token() uint64 { return g.token }

func noWork(context.Context, pgx.Tx) error { return nil }

// expect takes an empty reason for success.
func expect(t *testing.T, reason string, err error) {
	t.Helper()
	failure := &fencelock.Failure{}
	if err != nil && !errors.As(err, &failure) || failure.Reason != reason {
		t.Errorf("expected %q, got %v", reason, err)
	}
}

func TestClaimInRefusesAllButATransaction(t *testing.T) {
	db, borrowed := must(orm.DB()), must(pool.Acquire(ctx))
	defer borrowed.Release()
	for _, outside := range []any{pool, borrowed, borrowed.Conn(), db, must(db.Conn(ctx)), sqlx.NewDb(db, "pgx"), orm} {
		expect(t, "NO_TRANSACTION", fencelock.ClaimIn(ctx, outside, grant{t, 1}))
	}
	for _, wrong := range []any{nil, (*sql.Tx)(nil), (*gorm.DB)(nil), &gorm.DB{}, &sqlx.Tx{}, shop.New(pool),
		borrowed.Conn().PgConn(), "tx", noWork} {
		expect(t, "INVALID_ARGUMENT", fencelock.ClaimIn(ctx, wrong, grant{t, 1}))
	}
}

func TestADryRunOfGORMDoesNotSkipTheClaim(t *testing.T) {
	expect(t, "", fencelock.FencedPgx(ctx, pool, grant{t, 2}, noWork))
	expect(t, "LOST", orm.Transaction(func(tx *gorm.DB) error {
		return fencelock.ClaimIn(ctx, tx.Session(&gorm.Session{DryRun: true}), grant{t, 1})
	}))
}

func TestFencedPgxRefusesAnOpenTransactionAndWrongArguments(t *testing.T) {
	lock, borrowed := grant{t, 1}, must(pool.Acquire(ctx))
	defer borrowed.Release()
	tx := must(borrowed.Begin(ctx))
	expect(t, "IN_TRANSACTION", fencelock.FencedPgx(ctx, tx, lock, noWork))
	expect(t, "IN_TRANSACTION", fencelock.FencedPgx(ctx, borrowed, lock, noWork))
	expect(t, "", tx.Commit(ctx))
	expect(t, "", fencelock.FencedPgx(ctx, borrowed, lock, noWork))
	expect(t, "INVALID_ARGUMENT", fencelock.FencedPgx(ctx, (*pgxpool.Pool)(nil), lock, noWork))
	expect(t, "INVALID_ARGUMENT", fencelock.FencedPgx(ctx, pool, lock, nil))
	expect(t, "INVALID_ARGUMENT", fencelock.FencedPgx(ctx, pool, lock, noWork, fencelock.Isolation(sql.LevelLinearizable)))
}

// tenantPool is a wrapper whose Begin does more than BEGIN.
type tenantPool struct{ *pgxpool.Pool }

func (p tenantPool) Begin(ctx context.Context) (pgx.Tx, error) {
	return p.BeginTx(ctx, pgx.TxOptions{BeginQuery: "BEGIN; SET LOCAL app.tenant = 'alice'"})
}

func TestFencedPgxUsesTheBeginOfAWrapper(t *testing.T) {
	var settings string
	expect(t, "", fencelock.FencedPgx(ctx, tenantPool{pool}, grant{t, 2}, func(ctx context.Context, tx pgx.Tx) error {
		return tx.QueryRow(ctx, "SELECT current_setting('app.tenant') || ' ' || current_setting('transaction_isolation')").
			Scan(&settings)
	}, fencelock.Isolation(sql.LevelSerializable)))
	if settings != "alice serializable" {
		t.Error(settings)
	}
	expect(t, "LOST", fencelock.FencedPgx(ctx, tenantPool{pool}, grant{t, 1}, noWork))
}

type tracer struct{ strings.Builder }

func (t *tracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, query pgx.TraceQueryStartData) context.Context {
	t.WriteString(query.SQL)
	return ctx
}

func (*tracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestATracerSeesTheClaim(t *testing.T) {
	config, trace := must(pgxpool.ParseConfig("")), &tracer{}
	config.ConnConfig.Tracer = trace
	traced := must(pgxpool.NewWithConfig(ctx, config))
	defer traced.Close()
	expect(t, "", fencelock.FencedPgx(ctx, traced, grant{t, 1}, noWork))
	if !strings.Contains(trace.String(), "fencelock.claim_all(") {
		t.Error(trace.String())
	}
}

// hiddenConnector hides the driver, as a tracing wrapper does.
type hiddenConnector struct{ driver.Connector }

func TestAnUnknownDriverIsFenced(t *testing.T) {
	db := sql.OpenDB(hiddenConnector{stdlib.GetConnector(*must(pgx.ParseConfig("")))})
	defer db.Close()
	run := func(token uint64, statement string) error {
		return fencelock.Fenced(ctx, db, grant{t, token}, func(ctx context.Context, tx *sql.Tx) error {
			if _, err := tx.ExecContext(ctx, statement); err != nil {
				return err
			}
			return fencelock.ClaimIn(ctx, tx, grant{t, token})
		})
	}
	expect(t, "", run(2, "SELECT 1"))
	expect(t, "LOST", run(1, "SELECT 1"))
	expect(t, "NO_TRANSACTION", run(2, "COMMIT"))
	expect(t, "TRANSACTION_ENDED", run(2, "COMMIT; BEGIN"))
}

// cacheGrowth counts the statements that GORM and the server keep for 20 more tokens.
func cacheGrowth(t *testing.T, claim func(*gorm.DB, grant) error) int {
	tx := orm.Begin()
	defer tx.Rollback()
	var sizes [21]int
	for i := range sizes {
		expect(t, "", claim(tx, grant{t, uint64(i + 1)}))
		expect(t, "", tx.Raw("SELECT count(*) FROM pg_prepared_statements").Scan(&sizes[i]).Error)
		sizes[i] += len(orm.ConnPool.(*gorm.PreparedStmtDB).Stmts.Keys())
	}
	return sizes[20] - sizes[0]
}

func TestClaimInFillsNoCache(t *testing.T) {
	growth := cacheGrowth(t, func(tx *gorm.DB, lock grant) error { return fencelock.ClaimIn(ctx, tx, lock) })
	control := cacheGrowth(t, func(tx *gorm.DB, lock grant) error {
		execute := func(_ context.Context, statement string) error { return tx.Exec(statement).Error }
		return fencelock.Claim(ctx, execute, lock, fencelock.PostgreSQL)
	})
	if growth != 0 || control < 20 {
		t.Errorf("the caches grow by %d statements with ClaimIn, and by %d with Claim", growth, control)
	}
}
