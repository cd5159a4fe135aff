"use strict";
// The application around each recipe: the names that it uses, `write()` for a payment, `credit()` for
// account 9, and a short `query()` on its pool. Each function gets the page's pool. If the framework
// keeps state for each request, `inRequest()` runs a command in a new one.
const url = process.env.DATABASE_URL;

function pg(pool) {
  return {
    query: (text) => pool.query(text),
    credit: (connection, cents) => connection.query("UPDATE account SET balance = balance + $1 WHERE id = 9", [cents]),
    async write(connection, { invoice_id, account_id, cents }, balance) {
      await connection.query("INSERT INTO payment VALUES (DEFAULT, $1, $2, $3)", [invoice_id, account_id, cents]);
      await connection.query("UPDATE invoice SET paid = true WHERE id = $1", [invoice_id]);
      await connection.query("UPDATE account SET balance = $1 WHERE id = $2", [balance, account_id]);
    },
  };
}

function drizzle(pool) {
  const { eq } = require("drizzle-orm"), { bigint, boolean, pgTable, text } = require("drizzle-orm/pg-core");
  const number = () => bigint({ mode: "number" });
  const accounts = pgTable("account", { id: number(), balance: number() });
  const invoices = pgTable("invoice", { id: text(), account_id: number(), cents: number(), paid: boolean() });
  const payments = pgTable("payment", { invoice_id: text(), account_id: number(), cents: number() });
  return {
    names: { drizzle: require("drizzle-orm/node-postgres").drizzle, eq, accounts, invoices },
    query: (sql) => pool.query(sql),
    async credit(tx, cents) {
      const [account] = await tx.select().from(accounts).where(eq(accounts.id, 9));
      await tx.update(accounts).set({ balance: account.balance + cents }).where(eq(accounts.id, 9));
    },
    async write(tx, payment, balance) {
      await tx.insert(payments).values(payment);
      await tx.update(invoices).set({ paid: true }).where(eq(invoices.id, payment.invoice_id));
      await tx.update(accounts).set({ balance }).where(eq(accounts.id, payment.account_id));
    },
  };
}

function kysely(pool) {
  const { Kysely, PostgresDialect } = require("kysely");
  return {
    names: { db: new Kysely({ dialect: new PostgresDialect({ pool }) }) },
    query: (text) => pool.query(text),
    credit: (tx, cents) => tx.updateTable("account").set((of) => ({ balance: of("balance", "+", cents) })).where("id", "=", 9).execute(),
    async write(tx, payment, balance) {
      await tx.insertInto("payment").values(payment).execute();
      await tx.updateTable("invoice").set({ paid: true }).where("id", "=", payment.invoice_id).execute();
      await tx.updateTable("account").set({ balance }).where("id", "=", payment.account_id).execute();
    },
  };
}

function prisma7() {
  const { PrismaClient } = require("prisma-postgresql"), { PrismaPg } = require("@prisma/adapter-pg");
  const prisma = new PrismaClient({ adapter: new PrismaPg({ connectionString: url }), transactionOptions: { maxWait: 60000 } });
  return {
    names: { prisma },
    query: (text) => prisma.$executeRawUnsafe(text),
    credit: (tx, cents) => tx.account.update({ where: { id: 9 }, data: { balance: { increment: cents } } }),
    async write(tx, payment, balance) {
      await tx.payment.create({ data: payment });
      await tx.invoice.update({ where: { id: payment.invoice_id }, data: { paid: true, account: { update: { balance } } } });
    },
  };
}

function prisma8() {
  const { defineContract, postgres15, postgresDriver } = require("@prisma/orm-postgres/contract-builder");
  const contract = defineContract({ requiredCapabilities: [...postgres15, ...postgresDriver] }, ({ field, model, type }) => {
    const number = () => field.column(type.BigInt()), text = () => field.column(type.String());
    const table = (name, fields) => model(name, { fields }).sql({ table: name.toLowerCase() });
    return {
      models: {
        Account: table("Account", { id: number().id(), balance: number() }),
        Invoice: table("Invoice", { id: text().id(), account_id: number(), cents: number(), paid: field.column(type.Boolean()) }),
        Payment: table("Payment", { invoice_id: text().id(), account_id: number(), cents: number() }),
      },
    };
  });
  const db = require("@prisma/orm-postgres/runtime").default({ contract, url });
  return {
    names: { db },
    query: (text) => db.execute(db.raw.sql([text]).affectedCount().build()),
    async credit(tx, cents) {
      const payee = tx.orm.public.Account.where({ id: 9n });
      await payee.updateAll({ balance: (await payee.first()).balance + BigInt(cents) });
    },
    async write({ orm }, payment, balance) {
      await orm.public.Payment.create(payment);
      await orm.public.Invoice.where({ id: payment.invoice_id }).updateAll({ paid: true });
      await orm.public.Account.where({ id: payment.account_id }).updateAll({ balance: BigInt(balance) });
    },
  };
}

async function typeorm(_pool, options) {
  const { DataSource, EntitySchema } = require("typeorm");
  const number = { type: "bigint" }, key = { type: "text", primary: true };
  const Account = new EntitySchema({ name: "account", columns: { id: { ...number, primary: true }, balance: number } });
  const Payment = new EntitySchema({ name: "payment", columns: { invoice_id: key, account_id: number, cents: number } });
  const Invoice = new EntitySchema({
    name: "invoice", columns: { id: key, cents: number, paid: { type: "boolean" } },
    relations: { account: { type: "many-to-one", target: "account", joinColumn: { name: "account_id" }, cascade: true } },
  });
  const Report = new EntitySchema({ name: "report", columns: { day: { type: "date", primary: true }, body: { type: "text" } } });
  const dataSource = await new DataSource({ type: "postgres", url, entities: [Account, Invoice, Payment, Report], ...options }).initialize();
  return {
    names: { dataSource, Invoice, Report },
    query: (text) => dataSource.query(text),
    async credit(tx, cents) {
      const account = await tx.findOneByOrFail(Account, { id: 9 });
      await tx.save(Account, { ...account, balance: Number(account.balance) + cents });
    },
    async write(manager, payment, balance, invoice) {
      await manager.insert(Payment, payment);
      await manager.save(Invoice, { ...invoice, paid: true, account: { ...invoice.account, balance } });
    },
  };
}

function sequelize(_pool, options) {
  const { BIGINT, BOOLEAN, Sequelize, TEXT } = require("sequelize");
  const db = new Sequelize(url, { logging: false, define: { timestamps: false, freezeTableName: true }, ...options });
  const Account = db.define("account", { balance: BIGINT });
  const Invoice = db.define("invoice", { id: { type: TEXT, primaryKey: true }, cents: BIGINT, paid: BOOLEAN });
  const Payment = db.define("payment", { invoice_id: TEXT, account_id: BIGINT, cents: BIGINT });
  Invoice.belongsTo(Account, { foreignKey: "account_id" });
  return {
    names: { sequelize: db, Account, Invoice },
    query: (text) => db.query(text),
    async credit(tx, cents) {
      const account = await Account.findByPk(9, { transaction: tx });
      await account.update({ balance: Number(account.balance) + cents }, { transaction: tx });
    },
    async write(transaction, payment, balance, invoice) {
      await Payment.create(payment, { transaction });
      await invoice.update({ paid: true }, { transaction });
      await invoice.account.update({ balance }, { transaction });
    },
  };
}

function knex() {
  const db = require("knex")({ client: "pg", connection: url });
  return {
    names: { knex: db },
    query: (text) => db.raw(text),
    credit: (tx, cents) => tx("account").where({ id: 9 }).increment("balance", cents),
    async write(tx, payment, balance) {
      await tx("payment").insert(payment);
      await tx("invoice").where({ id: payment.invoice_id }).update({ paid: true });
      await tx("account").where({ id: payment.account_id }).update({ balance });
    },
  };
}

async function mikroorm() {
  const { EntitySchema, MikroORM, RequestContext } = require("@mikro-orm/postgresql");
  const number = { type: "integer" }, key = { type: "text", primary: true };
  const Account = new EntitySchema({ name: "Account", properties: { id: { ...number, primary: true }, balance: number } });
  const Invoice = new EntitySchema({
    name: "Invoice", properties: { id: key, cents: number, paid: { type: "boolean" }, account: { kind: "m:1", entity: () => Account } },
  });
  const orm = await MikroORM.init({ clientUrl: url, entities: [Account, Invoice] });
  return {
    names: { orm, Invoice },
    inRequest: (work) => RequestContext.create(orm.em, work),
    query: (text) => orm.em.execute(text),
    async credit(em, cents) {
      const account = await em.findOneOrFail(Account, 9);
      account.balance = Number(account.balance) + cents;
    },
    async write(em, { invoice_id, account_id, cents }, balance, invoice) {
      await em.execute("INSERT INTO payment VALUES (DEFAULT, ?, ?, ?)", [invoice_id, account_id, cents]);
      invoice.paid = true;
      invoice.account.balance = balance;
    },
  };
}

function postgresJs(postgres) {
  const sql = postgres(url);
  return {
    names: { sql },
    query: (text) => sql.unsafe(text),
    credit: (tx, cents) => tx`UPDATE account SET balance = balance + ${cents} WHERE id = 9`,
    async write(tx, payment, balance) {
      await tx`INSERT INTO payment ${tx(payment)}`;
      await tx`UPDATE invoice SET paid = true WHERE id = ${payment.invoice_id}`;
      await tx`UPDATE account SET balance = ${balance} WHERE id = ${payment.account_id}`;
    },
  };
}

module.exports = {
  pg, drizzle, kysely, prisma7, prisma8, typeorm, sequelize, knex, mikroorm,
  postgres4: () => postgresJs(require("postgres").default ?? require("postgres")),
};
