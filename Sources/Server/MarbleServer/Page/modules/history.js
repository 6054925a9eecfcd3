// Earlier statements, kept in the browser's local storage.

import { store, stored } from "./storage.js";

const historyKey = "marble.history";
const past = readHistory();
/** Which one the editor has; the one behind the last is what is being written. */
let pastPosition = past.length;
let draft = "";

function readHistory() {
    try {
        const read = JSON.parse(stored(localStorage, historyKey) ?? "[]");
        return Array.isArray(read) ? read.filter((each) => typeof each === "string") : [];
    } catch {
        return [];
    }
}

export function remember(text) {
    if (text && past.at(-1) !== text) past.push(text);
    past.splice(0, past.length - 200);
    pastPosition = past.length;
    draft = "";
    // Bulk that was pasted isn't worth the browser's space.
    store(localStorage, historyKey, JSON.stringify(past.filter((each) => each.length < 10000)));
}

/** Moves through the history from the editor's `current` text. Returns the text to show, or null at either end. */
export function recalled(step, current) {
    let position = pastPosition + step;
    // The one that has just been run is still there.
    if (past[position] === current) position += step;
    if (position < 0 || position > past.length) return null;
    if (pastPosition === past.length) draft = current;
    pastPosition = position;
    return past[position] ?? draft;
}

// Another tab has run something.
addEventListener("storage", ({ key }) => {
    if (key !== historyKey || pastPosition !== past.length) return;
    past.splice(0, past.length, ...readHistory());
    pastPosition = past.length;
});
