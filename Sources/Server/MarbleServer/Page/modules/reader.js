// Parses the result of a statement.

/**
 * Reads the answer of `sql`. A value becomes its text and null stays null: so whole numbers keep all their digits,
 * and columns of the same name their values, which `JSON.parse` would lose.
 */
export class ResultReader {
    constructor(text) {
        this.text = text;
        this.at = 0;
    }

    static read(answer) {
        const reader = new ResultReader(answer);
        let result;
        reader.items(() =>
            reader.members((key) => {
                const value = key === "body" ? reader.result() : reader.value();
                if (key === "body") {
                    result ??= value;
                } else if (key === "body_base64") {
                    // Columns of the same name: the answer isn't JSON to all readers.
                    const decoded = Uint8Array.from(atob(value), (each) => each.charCodeAt(0));
                    result ??= new ResultReader(new TextDecoder().decode(decoded)).result();
                }
            }),
        );
        return result;
    }

    result() {
        let columns = [];
        let isComplete = true;
        let notices = [];
        const rows = [];
        this.members((key) => {
            if (key === "columns") {
                columns = JSON.parse(this.value());
            } else if (key === "rows") {
                this.items(() => {
                    const row = new Array(columns.length).fill(null);
                    let position = 0;
                    this.members((name) => {
                        if (columns[position]?.name !== name) {
                            position = columns.findIndex((column) => column.name === name);
                        }
                        row[position++] = this.value();
                    });
                    rows.push(row);
                });
            } else if (key === "is_complete") {
                isComplete = JSON.parse(this.value());
            } else if (key === "notices") {
                notices = JSON.parse(this.value());
            } else {
                this.value();
            }
        });
        return { columns, rows, isComplete, notices };
    }

    /** Steps over spaces, and returns the character there. */
    peek() {
        while (this.text.charCodeAt(this.at) <= 32) this.at++;
        return this.text[this.at];
    }

    take(character) {
        if (this.peek() !== character) throw new Error("The node's response can't be parsed.");
        this.at++;
    }

    items(read) {
        this.take("[");
        while (this.peek() !== "]") {
            read();
            if (this.peek() !== "]") this.take(",");
        }
        this.at++;
    }

    members(read) {
        this.take("{");
        while (this.peek() !== "}") {
            const key = this.value();
            this.take(":");
            read(key);
            if (this.peek() !== "}") this.take(",");
        }
        this.at++;
    }

    /** Steps behind the string that begins here. */
    skipString() {
        for (;;) {
            this.at = this.text.indexOf('"', this.at + 1);
            if (this.at < 0) throw new Error("The node's response was truncated.");
            let backslashes = 0;
            while (this.text[this.at - 1 - backslashes] === "\\") backslashes++;
            if (backslashes % 2 === 0) break;
        }
        this.at++;
    }

    value() {
        const first = this.peek();
        const start = this.at;
        if (first === '"') {
            this.skipString();
            const text = this.text.slice(start + 1, this.at - 1);
            return text.includes("\\") ? JSON.parse(`"${text}"`) : text;
        }
        if (first === "[" || first === "{") {
            let depth = 0;
            do {
                const character = this.text[this.at];
                if (character === undefined) throw new Error("The node's response was truncated.");
                if (character === '"') {
                    this.skipString();
                    continue;
                }
                if (character === "[" || character === "{") depth++;
                if (character === "]" || character === "}") depth--;
                this.at++;
            } while (depth > 0);
            return this.text.slice(start, this.at);
        }
        const end = /[,\]}\s]|$/g;
        end.lastIndex = start;
        this.at = end.exec(this.text).index;
        const text = this.text.slice(start, this.at);
        return text === "null" ? null : text;
    }
}
