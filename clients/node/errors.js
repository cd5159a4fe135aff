"use strict";
/** @import { ErrorDetails } from "./index" */

/** When isRetryable() accepts a LockLost. If several rules apply, the one that is later in this list wins. */
const RETRY_RULES = /** @type {const} */ (["always", "after_commit", "never"]);
/** @typedef {typeof RETRY_RULES[number]} RetryRule */

/**
 * @param {string | ErrorDetails} [message] @param {ErrorDetails} [details]
 * @returns {ErrorDetails & { retryRule?: RetryRule }}
 */
function detailsOf(message, details) {
  return typeof message === "object" && message !== null ? message : { ...details, message };
}

class FencelockError extends Error {
  static defaults = { code: -24, reason: "" };

  /** @param {string | ErrorDetails} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    const given = detailsOf(message, details);
    super(given.message, given);
    this.code = given.code ?? new.target.defaults.code;
    this.reason = given.reason ?? new.target.defaults.reason;
    this.retryAfter = given.retryAfter ?? 0;
  }

  toJSON() {
    return { ...this, name: this.name, message: this.message };
  }
}

class LockTimeout extends FencelockError {
  static defaults = { code: -15, reason: "" };

  /** @param {string | ErrorDetails} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, details);
    this.holder = detailsOf(message, details).holder;
  }
}

class Superseded extends FencelockError {
  static defaults = { code: -32, reason: "SUPERSEDED" };
}

class LockLost extends FencelockError {
  static defaults = { code: -20, reason: "LOST" };

  /** @param {string | ErrorDetails} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, details);
    this.loss = detailsOf(message, details).loss;
    this.commit = detailsOf(message, details).commit ?? "unknown";
    /** Only for isRetryable(). It is an ordinary field, so that a copy of the error gets the same answer. */
    this.retryRule = detailsOf(message, details).retryRule ?? (this.commit === "committed" ? "after_commit" : "always");
  }
}

class Unavailable extends FencelockError {
  static defaults = { code: -16, reason: "" };
}

class PermissionDenied extends FencelockError {
  static defaults = { code: -17, reason: "" };
}

class InvalidArgument extends FencelockError {
  static defaults = { code: -2, reason: "" };

  /** @param {string | ErrorDetails} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, details);
    this.field = detailsOf(message, details).field ?? "";
  }
}

const ERRORS = { FencelockError, LockTimeout, Superseded, LockLost, Unavailable, PermissionDenied, InvalidArgument };
// Set each error's name from its export name, because minifiers rename classes.
for (const [name, type] of Object.entries(ERRORS)) type.prototype.name = name;

module.exports = { ...ERRORS, RETRY_RULES };
