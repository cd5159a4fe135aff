"use strict";
// What runs the application's own transaction. Each has its `pool`, `transact(work)`, `rows(transaction, sql)` and `close()`.
// `execute` is the function for the form of claim() that takes one. `nest(transaction, work)` runs work in a savepoint.
const mysql = require("mysql2");
const pg = require("pg");

const ignore = () => {};
const openSqlite = (file) => new (require("better-sqlite3"))(file);
const pgPool = (server) => new pg.Pool(server).on("error", ignore);
const postgresJs = (version, server) => (require(version).default ?? require(version))(server);
const rowsOf = (store, result) => (store === "mysql" ? result[0] : result.rows ?? result);
const isRead = (sql) => sql.startsWith("SELECT");

function withKnex(store, server, file) {
  const pool = require("knex")({
    client: { postgresql: "pg", mysql: "mysql2", sqlite: "better-sqlite3" }[store], useNullAsDefault: true,
    connection: store === "sqlite" ? { filename: file } : server, log: { warn: console.error },
  });
  return {
    pool,
    transact: (work) => pool.transaction(work),
    nest: (transaction, work) => transaction.transaction(work),
    execute: (transaction, sql) => transaction.raw(sql),
    rows: async (transaction, sql) => rowsOf(store, await transaction.raw(sql)),
    close: () => pool.destroy(),
  };
}

function withPrisma7(store, server, file) {
  const { PrismaClient } = require(`prisma-${store}`);
  const pool = new PrismaClient({
    adapter: {
      postgresql: () => new (require("@prisma/adapter-pg").PrismaPg)(server, { schema: server.user }),
      mysql: () => new (require("@prisma/adapter-mariadb").PrismaMariaDb)(server),
      sqlite: () => new (require("@prisma/adapter-better-sqlite3").PrismaBetterSqlite3)({ url: file }),
    }[store](),
  });
  return {
    pool,
    transact: (work, timeout = 600000) => pool.$transaction(work, { maxWait: 600000, timeout }),
    nest: (transaction, work) => transaction.$transaction(work),
    execute: (transaction, sql) => transaction.$executeRawUnsafe(sql),
    rows: (transaction, sql) => transaction.$queryRawUnsafe(sql),
    close: () => pool.$disconnect(),
  };
}

function withPrisma8(_store, { user, host, port, database }) {
  const { defineContract, postgres15, postgresDriver } = require("@prisma/orm-postgres/contract-builder");
  const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, () => ({ models: {} }));
  const pool = require("@prisma/orm-postgres/runtime").default({ contract, url: `postgresql://${user}@${host}:${port}/${database}` });
  return {
    pool,
    transact: (work, timeout = 600000) => pool.transaction(work, { timeout }),
    rows: (transaction, sql) => (isRead(sql)
      ? transaction.query(pool.raw.sql([`SELECT (${sql})::text AS value`]).returnsRow({ value: "pg/text@1" }).build())
      : transaction.execute(pool.raw.sql([sql]).affectedCount().build())),
    close: () => pool.close(),
  };
}

function withSequelize(store, { user, ...server }) {
  const { Sequelize } = require("sequelize");
  const pool = new Sequelize({ ...server, username: user, dialect: store === "postgresql" ? "postgres" : store, logging: false });
  const execute = (transaction, sql) => pool.query(sql, transaction === pool ? {} : { transaction });
  return {
    pool,
    transact: (work) => pool.transaction(work),
    nest: (transaction, work) => pool.transaction({ transaction }, work),
    execute,
    rows: async (transaction, sql) => (await execute(transaction, sql))[0],
    close: () => pool.close(),
  };
}

function withDrizzle(store, server, file) {
  if (store === "postgresql") return drizzleOn(store, "node-postgres", pgPool(server));
  if (store === "mysql") return drizzleOn(store, "mysql2", mysql.createPool(server).promise());
  const pool = require("drizzle-orm/better-sqlite3").drizzle(openSqlite(file));
  return {
    pool,
    isSynchronous: true,
    transact: (work) => pool.transaction(work),
    rows: (transaction, sql) => (isRead(sql) ? transaction.all(sql) : transaction.run(sql)),
    close: () => pool.$client.close(),
  };
}

function drizzleOn(store, driver, client) {
  const pool = require(`drizzle-orm/${driver}`).drizzle(client);
  return {
    pool,
    transact: (work) => pool.transaction(work),
    nest: (transaction, work) => transaction.transaction(work),
    execute: (transaction, sql) => transaction.execute(sql),
    rows: async (transaction, sql) => rowsOf(store, await transaction.execute(sql)),
    close: () => (client.unsafe ? client.end({ timeout: 0 }) : client.end()),
  };
}

function withKysely(store, server, file) {
  const kysely = require("kysely");
  const pool = new kysely.Kysely({
    plugins: [new kysely.CamelCasePlugin({ upperCase: true })],
    dialect: {
      postgresql: () => new kysely.PostgresDialect({ pool: pgPool(server).on("connect", (each) => each.on("error", ignore)) }),
      mysql: () => new kysely.MysqlDialect({ pool: mysql.createPool(server) }),
      sqlite: () => new kysely.SqliteDialect({ database: openSqlite(file) }),
    }[store](),
  });
  return {
    pool,
    transact: (work) => pool.transaction().execute(work),
    rows: async (transaction, sql) => (await kysely.sql.raw(sql).execute(transaction)).rows,
    close: () => pool.destroy(),
  };
}

async function withTypeorm(store, { user, ...server }, file) {
  const { DataSource } = require("typeorm");
  const pool = await new DataSource(store === "sqlite" ? { type: "better-sqlite3", database: file }
    : { ...server, username: user, type: store === "postgresql" ? "postgres" : store }).initialize();
  return {
    pool,
    transact: (work) => pool.transaction(work),
    nest: (manager, work) => manager.transaction(work),
    rows: (manager, sql) => manager.query(sql),
    close: () => pool.destroy(),
  };
}

function withPostgresJs(pool) {
  const execute = (transaction, sql) => transaction.unsafe(sql);
  return { pool, transact: (work) => pool.begin(work), execute, rows: execute, close: () => pool.end({ timeout: 0 }) };
}

async function withConnection(store, server, file) {
  if (store === "sqlite") return withSqliteDatabase(openSqlite(file));
  const connection = store === "mysql" ? mysql.createConnection({ ...server, charset: "latin1" }).promise()
    : await new pg.Client(server).connect();
  return {
    pool: connection,
    async transact(work) {
      await connection.query("BEGIN");
      try {
        await work(connection);
        await connection.query("COMMIT");
      } catch (error) {
        await connection.query("ROLLBACK");
        throw error;
      }
    },
    execute: (_, sql) => connection.execute(sql), // mysql2 prepares it
    rows: async (_, sql) => rowsOf(store, await connection.query(sql)),
    close: () => connection.end(),
  };
}

function withSqliteDatabase(database) {
  return {
    pool: database,
    isSynchronous: true,
    transact: (work) => database.transaction(work)(database),
    rows: (_, sql) => (isRead(sql) ? database.prepare(sql).all() : database.exec(sql)),
    close: () => database.close(),
  };
}

const FRAMEWORKS = {
  "knex": withKnex, "prisma7": withPrisma7, "prisma8": withPrisma8, "sequelize": withSequelize, "drizzle": withDrizzle,
  "kysely": withKysely, "typeorm": withTypeorm, "connection": withConnection,
  "postgres3": (_, server) => withPostgresJs(postgresJs("postgres3", server)),
  "postgres4": (_, server) => withPostgresJs(postgresJs("postgres", server)),
  "drizzle-postgres3": (store, server) => drizzleOn(store, "postgres-js", postgresJs("postgres3", server)),
  "drizzle-postgres4": (store, server) => drizzleOn(store, "postgres-js", postgresJs("postgres", server)),
};

module.exports = (framework, store, address, name) => FRAMEWORKS[framework](
  store, { host: "127.0.0.1", port: Number(address), database: name, user: store === "mysql" ? "root" : "fencelock" },
  `${address}/${name}`);
