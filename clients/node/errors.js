"use strict";
// Each class states its name, because minifiers rename classes.
/** @import { ErrorDetails } from "./index" */

class FencelockError extends Error {
  name = "FencelockError";

  /** @param {string} [message] @param {ErrorDetails} [details] */
  constructor(message, details = {}) {
    super(message, details);
    this.code = details.code ?? -24;
    this.reason = details.reason ?? "";
    this.retryAfter = details.retryAfter ?? 0;
  }
}

class LockTimeout extends FencelockError {
  name = "LockTimeout";

  /** @param {string} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, { code: -15, ...details });
    this.holder = details?.holder;
  }
}

class LockLost extends FencelockError {
  name = "LockLost";

  /** @param {string} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, { code: -20, reason: "LOST", ...details });
  }
}

class Unavailable extends FencelockError {
  name = "Unavailable";

  /** @param {string} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, { code: -16, ...details });
  }
}

class PermissionDenied extends FencelockError {
  name = "PermissionDenied";

  /** @param {string} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, { code: -17, ...details });
  }
}

class InvalidArgument extends FencelockError {
  name = "InvalidArgument";

  /** @param {string} [message] @param {ErrorDetails} [details] */
  constructor(message, details) {
    super(message, { code: -2, ...details });
    this.field = details?.field ?? "";
  }
}

module.exports = { FencelockError, LockTimeout, LockLost, Unavailable, PermissionDenied, InvalidArgument };
