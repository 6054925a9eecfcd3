// Formats numbers, sizes and durations.

export const numbers = new Intl.NumberFormat("en");
export const count = (number, thing) => `${numbers.format(number)} ${thing}${number === 1 ? "" : "s"}`;

/** A rate, with one decimal place if it is small. */
export const decimal = (rate) => (rate < 10 ? String(Math.round(rate * 10) / 10) : numbers.format(Math.round(rate)));

export function duration(milliseconds) {
    if (milliseconds < 1000) return `${Math.round(milliseconds)} ms`;
    return milliseconds < 60000
        ? `${(milliseconds / 1000).toFixed(1)} s`
        : `${Math.floor(milliseconds / 60000)} min ${Math.floor(milliseconds / 1000) % 60} s`;
}

/** The same rule as `byteText` in MarbleEnvironment. */
export function bytes(number) {
    const units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let unit = 0;
    while (number >= 1023.95 && unit < units.length - 1) {
        number /= 1024;
        unit++;
    }
    return `${unit > 0 ? number.toFixed(1) : Math.round(number)} ${units[unit]}`;
}

/** Names numbered things, with runs as ranges: "node 2", "shards 0–3, 7". */
export function named(thing, ids) {
    const runs = [];
    for (const id of [...new Set(ids)].sort((one, other) => one - other)) {
        if (runs.at(-1)?.at(-1) === id - 1) runs.at(-1).push(id);
        else runs.push([id]);
    }
    const list = runs.map((run) => (run.length > 2 ? `${run[0]}–${run.at(-1)}` : run.join(", "))).join(", ");
    return `${thing}${runs.flat().length === 1 ? "" : "s"} ${list}`;
}

/** A name as an SQL identifier. */
export const quoted = (name) => `"${name.replaceAll('"', '""')}"`;

export const capitalized = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** How long ago something was, in whole seconds. */
export const age = (milliseconds) => (milliseconds < 60000 ? `${Math.floor(milliseconds / 1000)} s` : duration(milliseconds));

/** A value in the given format, or "unknown" if it is missing. */
export const known = (value, format = numbers.format) => ((value ?? null) === null ? "unknown" : format(value));
