"use strict";
// Puts the transactions that claim() accepts behind one interface. It recognizes each framework by its methods, so that
// this package depends on none of them.
const { failCommitInKnex, failCommitInSequelize, refuseCommitStatement } = require("./claim-rollback");
const { STATUS_OPEN, ignoreErrorEvents, isMysql2, isPg, pgStatus } = require("./fence-drivers");

/**
 * @typedef {object} Adapter
 * @property {string} dialect The framework's name for its database.
 * @property {(sql: string, values: string[]) => unknown} execute Runs one statement, which has a `?` for each value.
 * @property {boolean} [takesNoValues]
 * @property {boolean} [isKnownOpen] Whether the driver knows that its next statement runs in a transaction.
 * @property {() => unknown} [failCommit] Makes the commit of this transaction fail, in MariaDB.
 */
/**
 * @typedef {object} Framework
 * @property {(object: any) => unknown} owns Whether the object belongs to this framework. That includes a pool, which
 *     claim() then refuses.
 * @property {(object: any) => unknown} isPool
 * @property {(transaction: any) => Adapter} adapt
 */

const DRIZZLE_KIND = Symbol.for("drizzle:entityKind");
/**
 * Maps the SQL of a sample query to the kind of database. Kysely does not say which database it uses, but it compiles
 * the same query differently for each.
 */
const KYSELY_DIALECTS = new Map([
  ['select $1 as "a"', "postgresql"], ["select ? as `a`", "mysql"], ['select ? as "a"', "sqlite"],
]);
const STORE_OF_DIALECT = { postgresql: /^pg|postgres/i, mysql: /mysql|mariadb/i, sqlite: /sqlite/i };

/**
 * The supported frameworks, in the order in which they are tried. Prisma comes first, because each of the application's
 * models is a property of its client, and could make it look like another framework.
 * @type {Record<string, Framework>}
 */
const FRAMEWORKS = {
  prisma7: {
    owns: (object) => object.$executeRawUnsafe,
    isPool: (object) => object.$connect,
    adapt: (transaction) => ({
      ...withNativePlaceholders(transaction._activeProvider, (sql, values) => transaction.$executeRawUnsafe(sql, ...values)),
      // Prisma hides its connection, so end it. Prisma ignores the error of its rollback, and keeps that of the claim.
      failCommit: () => transaction.$executeRawUnsafe("KILL CONNECTION_ID()"),
    }),
  },
  prisma8: {
    owns: (object) => object.orm && object.raw?.sql,
    isPool: (object) => object.runtime,
    adapt(transaction) {
      /** @param {string} sql @param {string[]} values */
      const plan = (sql, values) => transaction.raw.sql(sql.split("?"), ...values).affectedCount().build();
      return { dialect: plan("SELECT 1", []).meta.target, execute: (sql, values) => transaction.execute(plan(sql, values)) };
    },
  },
  drizzle: {
    owns: (object) => object.dialect?.constructor[DRIZZLE_KIND],
    isPool: (object) => !object.rollback,
    adapt(transaction) {
      if (isPg(transaction.session?.client)) ignoreErrorEvents(transaction.session.client);
      return {
        dialect: transaction.dialect.constructor[DRIZZLE_KIND],
        execute: (sql) => (transaction.run ? transaction.run(sql) : transaction.execute(sql)),
        // Only Drizzle's own `sql` tag can bind values. Literals do no harm, because Drizzle does not cache statements
        // that are given as text.
        takesNoValues: true,
        failCommit: () => refuseCommitStatement(transaction.session.client, "query"),
      };
    },
  },
  kysely: {
    owns: (object) => object.executeQuery && object.selectNoFrom,
    isPool: (object) => !object.isTransaction,
    adapt(transaction) {
      const plain = transaction.withoutPlugins();
      const sample = plain.selectNoFrom((/** @type {any} */ builder) => builder.val(1).as("a")).compile();
      const adapter = withNativePlaceholders(KYSELY_DIALECTS.get(sample.sql) ?? "this dialect of Kysely", (sql, parameters) =>
        plain.executeQuery({ ...sample, sql, parameters, query: { kind: "RawNode", sqlFragments: [sql], parameters: [] } }));
      const failCommit = () => plain.getExecutor().provideConnection(
        async (/** @type {unknown} */ connection) => refuseCommitStatement(connection, "executeQuery"));
      return { ...adapter, failCommit };
    },
  },
  knex: {
    owns: (object) => object.raw && object.client?.dialect,
    isPool: (object) => !object.isTransaction,
    adapt: (transaction) => ({
      dialect: transaction.client.dialect,
      execute: (sql, values) => transaction.raw(sql, values),
      failCommit: () => failCommitInKnex(transaction),
    }),
  },
  sequelize: {
    owns: (object) => (object.sequelize ?? object).getDialect,
    isPool: (object) => !object.commit,
    adapt: (transaction) => ({
      dialect: transaction.sequelize.getDialect(),
      execute: (sql, values) =>
        transaction.sequelize.query(numbered(sql), { transaction, bind: values.length > 0 ? values : undefined }),
      failCommit: () => failCommitInSequelize(transaction),
    }),
  },
  typeorm: { // The transaction is an EntityManager or a QueryRunner.
    owns: (object) => (object.manager ?? object).getTreeRepository,
    isPool: (object) => !(object.manager ?? object).queryRunner,
    adapt(transaction) {
      const manager = transaction.manager ?? transaction;
      const adapter = withNativePlaceholders((manager.dataSource ?? manager.connection).options.type,
        (sql, values) => manager.query(sql, values));
      return { ...adapter, failCommit: () => refuseCommitStatement(manager.queryRunner, "query") };
    },
  },
  postgresJs: {
    owns: (object) => object.unsafe && object.typed,
    isPool: (object) => object.reserve,
    // With values, the driver would first ask the server for their types, which takes another round trip.
    adapt: (transaction) => ({ dialect: "postgresql", execute: (sql) => transaction.unsafe(sql), takesNoValues: true }),
  },
  pg: {
    owns: isPg,
    isPool: (object) => "totalCount" in object,
    adapt(connection) {
      ignoreErrorEvents(connection);
      const isKnownOpen = !connection.pipeline && pgStatus(connection) === STATUS_OPEN;
      return { ...withNativePlaceholders("postgresql", (sql, values) => connection.query(sql, values)), isKnownOpen };
    },
  },
  mysql2: {
    owns: isMysql2,
    isPool: (object) => object.getConnection,
    adapt(object) {
      const connection = object.promise?.() ?? object;
      ignoreErrorEvents(connection.connection);
      return { dialect: "mysql", execute: (sql, values) => connection.query(sql, values) };
    },
  },
  betterSqlite3: {
    owns: (object) => object.pragma && object.exec,
    isPool: () => false,
    adapt: (database) => ({ dialect: "sqlite", execute: (sql) => database.exec(sql) }),
  },
};

/** @param {unknown} object */
function frameworkOf(object) {
  return Object.values(FRAMEWORKS).find(({ owns }) => owns(Object(object)));
}

/**
 * Returns the store name for a framework's dialect name. An unknown dialect is returned unchanged.
 * @param {string} dialect
 */
function storeNameOf(dialect) {
  return Object.entries(STORE_OF_DIALECT).find(([, pattern]) => pattern.test(dialect))?.[0] ?? dialect;
}

/**
 * Returns an adapter for a framework that passes SQL unchanged to its driver. For PostgreSQL, it converts each `?` to
 * $1, $2 and so on.
 * @param {string} dialect @param {Adapter["execute"]} execute @returns {Adapter}
 */
function withNativePlaceholders(dialect, execute) {
  const isNumbered = storeNameOf(dialect) === "postgresql";
  return { dialect, execute: (sql, values) => execute(isNumbered ? numbered(sql) : sql, values) };
}

/** @param {string} sql */
function numbered(sql) {
  let count = 0;
  return sql.replaceAll("?", () => `$${++count}`);
}

module.exports = { frameworkOf, storeNameOf };
