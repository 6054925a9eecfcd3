// Exports a result as CSV.

import { make } from "./dom.js";

/** A field of CSV (RFC 4180). What a spreadsheet would take for a formula gets an apostrophe ahead of it. */
function csvField(value) {
    if (value === null) return "";
    const isFormula = /^[\s\0]*[=+\-@＝＋－＠]/.test(value) && !/^[+-]?(\d+(\.\d+)?(e[+-]?\d+)?|infinity)$/i.test(value);
    const text = isFormula ? `'${value}` : value;
    return text === "" || /[",;\t\r\n]|^\s|\s$/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

export function csv({ columns, rows }) {
    return [columns.map(({ name }) => name), ...rows].map((row) => `${row.map(csvField).join(",")}\r\n`).join("");
}

export function download(result) {
    // The mark tells spreadsheets that it is UTF-8.
    const address = URL.createObjectURL(new Blob(["\ufeff", csv(result)], { type: "text/csv" }));
    make("a", { href: address, download: "result.csv" }).click();
    setTimeout(() => URL.revokeObjectURL(address), 60000);
}
