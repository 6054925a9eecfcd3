// The replica moves that are running or planned.

import { $, make, say, show } from "./dom.js";
import { bytes, numbers } from "./format.js";

/** The number of planned moves that are listed. All running moves are. */
const plannedMax = 5;

function route({ from = null, to = null }) {
    if (from === null) return `add to node ${to}`;
    return to === null ? `remove from node ${from}` : `node ${from} → ${to}`;
}

function moveItem(move) {
    const item = make("li", {}, `Shard ${move.shard}: ${route(move)}`);
    const facts = [move.reason, move.state];
    if (move.state === "copying") {
        // The size is unknown until the receiving node has started to copy.
        facts.push(move.bytes_total ? `${bytes(move.bytes)} of ${bytes(move.bytes_total)}` : "size unknown");
        const label = `Copy of shard ${move.shard}`;
        if (move.bytes_total) item.append(make("progress", { max: move.bytes_total, value: move.bytes, "aria-label": label }));
    }
    item.append(make("div", { class: "quiet" }, facts.join(" · ")));
    return item;
}

function summarize({ paused, balanced, isOld }, running, planned) {
    const counts = `${numbers.format(running.length)} running, ${numbers.format(planned.length)} planned.`;
    const idle = balanced ? "The cluster is balanced." : "The cluster isn't balanced, and no move is planned.";
    return [
        isOld && "Last known:",
        paused && "Balancing is paused.",
        running.length + planned.length > 0 ? counts : idle,
        planned.length > plannedMax && '"marble balance" lists all moves.',
    ].filter(Boolean).join(" ");
}

export function showMoves({ reports }) {
    $("moves").hidden = !reports?.distributed;
    if (!reports?.distributed) return;
    $("moves").classList.toggle("old", reports.isOld);
    const running = reports.moves.filter(({ state }) => state !== "planned");
    const planned = reports.moves.filter(({ state }) => state === "planned");
    say($("moves-note"), summarize(reports, running, planned));
    show($("move-list"), [...running, ...planned.slice(0, plannedMax)].map(moveItem));
}
