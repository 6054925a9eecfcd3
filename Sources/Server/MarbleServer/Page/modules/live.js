// Shows a materialized view as the result, and reads it again until the user stops that or runs a statement.

import { callText } from "./calls.js";
import { isNumber, isTime } from "./columns.js";
import { $, onClick, say } from "./dom.js";
import { count, quoted } from "./format.js";
import { isLoginNeeded } from "./login.js";
import { ResultReader } from "./reader.js";
import { showResult, showTab, updateResult } from "./result.js";

const rowLimit = 2000;
/** The shortest pause between two reads, and the time limit of a query, in milliseconds. */
const [pauseMin, timeLimit] = [1000, 30000];

/** Ends the reads of the watched view; null if there is none. */
let watching = null;

async function query(sql, stop) {
    const signal = AbortSignal.any([stop, AbortSignal.timeout(timeLimit)]);
    return ResultReader.read(await callText("sql", { sql, limit: rowLimit + 1 }, { signal }));
}

/** Reads the latest rows by the first time column, or else the first rows. The order is total, so that series keep their colors. */
async function read(view, signal) {
    const all = `select * from ${quoted(view)}`;
    // A replacement can change the columns at any time.
    const { columns } = await query(`${all} limit 0`, signal);
    const time = columns.findIndex(isTime);
    const rank = (position) => (position === time ? 0 : isNumber(columns[position]) ? 2 : 1);
    const order = [...columns.keys()].sort((one, other) => rank(one) - rank(other));
    const keys = order.map((position) => `${position + 1}${time < 0 ? "" : " desc"}`);
    const result = await query(`${all} order by ${keys.join(", ")} limit ${rowLimit + 1}`, signal);
    const isCut = !result.isComplete || result.rows.length > rowLimit;
    let rows = result.rows.slice(0, rowLimit);
    if (time >= 0) {
        // The oldest time may lack some of its rows.
        const whole = isCut ? rows.filter((row) => row[time] !== result.rows.at(-1)[time]) : rows;
        rows = (whole.length > 0 ? whole : rows).reverse();
    }
    const part = time < 0 ? "the first " : "the latest ";
    return { columns: result.columns, rows, notices: result.notices, extent: (isCut ? part : "") + count(rows.length, "row") };
}

export function stopWatching() {
    watching?.abort();
    watching = null;
    $("live").hidden = true;
}

export async function watch(view) {
    // A running statement is about to show its result.
    if ($("result").hasAttribute("aria-busy")) return;
    stopWatching();
    watching = new AbortController();
    const { signal } = watching;
    showResult(null);
    say($("error"), null);
    say($("summary"), `Materialized view ${view}`);
    say($("live-note"), "Reading …");
    $("live").hidden = false;
    $("result").scrollIntoView({ block: "nearest" });
    let shown = null;

    async function update() {
        try {
            const result = await read(view, signal);
            if (signal.aborted) return;
            const text = JSON.stringify(result);
            if (shown === null) showTab($(result.columns.some(isNumber) ? "plot-tab" : "table-tab"));
            if (text !== shown) updateResult(result);
            shown = text;
            say($("error"), result.notices.join("\n") || null);
            say($("live-note"), `Live: ${result.extent}, read at ${new Date().toLocaleTimeString()}`);
        } catch (error) {
            if (signal.aborted) return;
            say($("error"), error.message);
            say($("live-note"), "The view can't be read. Retrying …");
        }
    }

    while (!signal.aborted) {
        const begin = performance.now();
        if (!document.hidden && !isLoginNeeded) await update();
        // A slow view is read less often.
        const pause = Math.min(timeLimit, Math.max(pauseMin, 4 * (performance.now() - begin)));
        await new Promise((resolve) => {
            setTimeout(resolve, pause);
        });
    }
}

export function setUpLive() {
    onClick({ "live-stop": stopWatching });
}
