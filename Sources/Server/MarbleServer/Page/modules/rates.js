// Recent rates, computed from the differences between responses of `metrics`.

import { $, draw, make, show } from "./dom.js";
import { bytes, decimal, known } from "./format.js";

/** The period that the charts cover, in milliseconds. */
const period = 180000;
/** Samples that are further apart than this don't yield a rate. */
const gapMax = 15000;

/** The sum of a metric's series. A counter has no series until it first counts. */
function sum(metrics, name, test = () => true) {
    return metrics.reduce((total, each) => (each.name === name && test(each.labels) ? total + each.value : total), 0);
}

const isRoot = ({ group }) => group === "1";
const isPut = ({ method }) => method === "DoPut";

/** `read` returns the value of the counter, or null if it is unknown. */
const counters = [
    {
        label: "commits/s in the cluster",
        // A node without a leader doesn't learn what the others commit.
        read: (metrics) => (sum(metrics, "raft_has_leader", isRoot) ? sum(metrics, "raft_commit_index", isRoot) : null),
    },
    { label: "written/s to this node", format: bytes, read: (metrics) => sum(metrics, "flight_server_bytes_received_total", isPut) },
    { label: "rows read/s on this node", read: (metrics) => sum(metrics, "read_rows_returned_total") },
    { label: "statements/s on this node", read: (metrics) => sum(metrics, "sql_statements_total") },
];

let previous = null;
/** `{at, rates}` for each sample of the period, with a rate or null for each counter. */
let samples = [];

/** Takes the `Source` of `metrics` after each of its calls. */
export function recordRates({ value, error, receivedAt: at }) {
    const before = previous;
    previous = null;
    if (error) return;
    const values = counters.map(({ read }) => read(value.metrics));
    previous = { at, values, calls: sum(value.metrics, "flight_server_calls_total") };
    // Counters are reset when the node restarts.
    const isComparable = before && at > before.at && at - before.at <= gapMax && previous.calls >= before.calls;
    const rates = values.map((now, position) => {
        const then = isComparable ? before.values[position] : null;
        return now === null || then === null || now < then ? null : ((now - then) * 1000) / (at - before.at);
    });
    samples = [...samples.filter((sample) => at - sample.at < period), { at, rates }];
}

/** A chart of one counter's rates, which is interrupted where they are unknown. */
function sparkline(position, format, now) {
    const recent = samples.filter(({ at }) => now - at < period);
    const peak = Math.max(0, ...recent.map(({ rates }) => rates[position] ?? 0));
    const steps = recent.map(({ at, rates: { [position]: rate } }, number) => {
        if (rate === null) return "";
        const point = `${(120 - (120 * (now - at)) / period).toFixed(1)} ${(22 - (20 * rate) / (peak || 1)).toFixed(1)}`;
        return (recent[number - 1]?.rates[position] ?? null) === null ? `M${point}h0` : `L${point}`;
    });
    const title = `Last ${period / 60000} minutes; peak ${format(peak)}`;
    return draw("svg", { viewBox: "0 0 120 24", role: "img" }, draw("title", {}, title), draw("path", { d: steps.join("") }));
}

export function showRates(source, now) {
    const latest = source.current(now) && samples.at(-1);
    show($("rates"), counters.map(({ label, format = decimal }, position) => {
        const rate = latest?.rates[position] ?? null;
        const figure = make("span", { class: rate === null && "unknown" }, known(rate, format));
        return make("div", {}, make("dt", {}, label), make("dd", {}, figure, sparkline(position, format, latest?.at ?? now)));
    }));
}
