// A value that is fetched periodically, and knows its age. Only one request runs at a time, so a
// slow failure cannot arrive after a newer answer.

// How much older than the poll interval a value may be before it counts as outdated. The age
// matters because a hidden tab or a sleeping laptop has old data without any failed request.
const GRACE_MS = 4000;

/** @template T */
export class Feed {
  /** @type {T | null} */ value = null;
  /** @type {unknown} the error of the last request, or null */ error = null;
  #receivedAt = 0;
  #dueAt = 0;
  #isBusy = false;

  /**
   * @param {number} everyMs
   * @param {() => Promise<T>} load
   * @param {(feed: Feed<T>) => void} onAnswer
   */
  constructor(everyMs, load, onAnswer) {
    this.everyMs = everyMs;
    this.load = load;
    this.onAnswer = onAnswer;
  }

  /** @returns {number} */
  get ageMs() {
    return Date.now() - this.#receivedAt;
  }

  /** @returns {T | null} the value, unless it may be outdated */
  get current() {
    return this.error === null && this.ageMs < this.everyMs + GRACE_MS ? this.value : null;
  }

  /** Makes the next poll fetch the value at once. @returns {void} */
  expire() {
    this.#dueAt = 0;
  }

  /** Fetches the value, if that is due. @returns {Promise<void>} */
  async poll() {
    if (this.#isBusy || performance.now() < this.#dueAt) return;
    this.#isBusy = true;
    this.#dueAt = performance.now() + this.everyMs;
    try {
      this.value = await this.load();
      this.#receivedAt = Date.now();
      this.error = null;
    } catch (error) {
      this.error = error;
    }
    this.#isBusy = false;
    this.onAnswer(this);
  }
}
