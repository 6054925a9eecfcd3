// Polls an action, and keeps its latest response together with the time at which it arrived.

import { call } from "./calls.js";

/** How long a response may be overdue before the previous one counts as old, in milliseconds. */
const grace = 4000;

export class Source {
    /** `interval` is in milliseconds. `onSettled` is called after each response or failure. */
    constructor(action, interval, onSettled, body = {}) {
        Object.assign(this, { action, interval, onSettled, body });
        /** The latest response; null before the first. It is kept when later calls fail. */
        this.value = null;
        /** The wall-clock time of `value`. Unlike `performance.now()`, that clock advances while the computer sleeps. */
        this.receivedAt = null;
        /** The failure of the latest call, or null. */
        this.error = null;
        this.isPending = false;
        this.calledAt = null;
    }

    isOld(now) {
        return this.value !== null && (this.error !== null || Math.abs(now - this.receivedAt) > this.interval + grace);
    }

    /** The latest response, or null if it is old. */
    current(now) {
        return this.isOld(now) ? null : this.value;
    }

    /** Makes the next `poll` call the action, regardless of the interval. */
    expire() {
        this.calledAt = null;
    }

    /** Calls the action if it is due. */
    async poll(now) {
        if (this.isPending || (this.calledAt !== null && Math.abs(now - this.calledAt) < this.interval)) return;
        this.isPending = true;
        this.calledAt = now;
        try {
            this.value = await call(this.action, this.body);
            this.receivedAt = Date.now();
            this.error = null;
        } catch (error) {
            this.error = error;
        }
        this.isPending = false;
        this.onSettled(this);
    }
}
