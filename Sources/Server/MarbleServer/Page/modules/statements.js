// Splits SQL text into statements.

/**
 * The statements of a text, parted as the server parts them; null where a quote or comment doesn't end, so that
 * nobody can say where a statement does.
 */
export function split(text) {
    const found = [];
    const word = /[\w\u0080-\uffff]+/y;
    const tag = /\$[\w\u0080-\uffff]*\$/y;
    let at = 0;
    let start = null;
    let end = 0;
    const taken = (pattern) => {
        pattern.lastIndex = at;
        return pattern.exec(text)?.[0];
    };
    /** Steps behind the next place of a text; false if there is none. */
    const skip = (closing, from) => {
        const place = text.indexOf(closing, from);
        at = place + closing.length;
        return place >= 0;
    };
    while (at < text.length) {
        const character = text[at];
        if (/\s/.test(character)) {
            at++;
        } else if (text.startsWith("--", at)) {
            if (!skip("\n", at)) break;
        } else if (text.startsWith("/*", at)) {
            // They may stand in each other.
            const edge = /\/\*|\*\//g;
            let depth = 0;
            do {
                edge.lastIndex = at;
                const next = edge.exec(text);
                if (!next) return null;
                depth += next[0] === "/*" ? 1 : -1;
                at = edge.lastIndex;
            } while (depth > 0);
        } else if (character === ";") {
            if (start !== null) found.push(text.slice(start, end));
            start = null;
            at++;
        } else {
            start ??= at;
            const name = taken(word);
            const opening = taken(tag);
            if (name) {
                at += name.length;
                if (/^e$/i.test(name) && text[at] === "'") {
                    for (at++; text[at] !== "'" || text[at + 1] === "'"; at++) {
                        if (at >= text.length) return null;
                        if (text[at] === "\\" || text[at] === "'") at++;
                    }
                    at++;
                }
            } else if (opening) {
                if (!skip(opening, at + opening.length)) return null;
            } else if (character === "'" || character === '"') {
                // A doubled quote ends one text and begins another, which is all the same here.
                if (!skip(character, at + 1)) return null;
            } else {
                at++;
            }
            end = at;
        }
    }
    if (start !== null) found.push(text.slice(start, end));
    return found;
}
