internal import MarblePostgresValues

/// Quotes names and strings for SQL, and implements `format`.
enum Quoting {
    /// These are PostgreSQL's keywords that are reserved in some place.
    private static let keywords: Set<Substring> = Set(
        """
        all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both case cast char \
        character check coalesce collate collation column concurrently constraint create cross current_catalog current_date \
        current_role current_schema current_time current_timestamp current_user dec decimal default deferrable desc distinct do \
        else end except exists extract false fetch float for foreign freeze from full grant greatest group grouping having ilike \
        in initially inner inout int integer intersect interval into is isnull join lateral leading least left like limit \
        localtime localtimestamp national natural nchar none normalize not notnull null nullif numeric offset on only or order \
        out outer overlaps overlay placing position precision primary real references returning right row select session_user \
        setof similar smallint some substring symmetric table tablesample then time timestamp to trailing treat trim true union \
        unique user using values varchar variadic verbose when where window with xmlattributes xmlconcat xmlelement xmlexists \
        xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable
        """.split(separator: " "))

    static func name(_ bytes: [UInt8]) -> [UInt8] {
        let isPlain: Bool =
            (bytes.first ?? 0) > 0x39
            && bytes.allSatisfy { $0 &- 0x61 < 26 || $0 &- 0x30 < 10 || $0 == 0x5F }
            && !keywords.contains(Substring(decoding: bytes, as: UTF8.self))
        return isPlain
            ? bytes
            : [0x22] + bytes.flatMap { repeatElement($0, count: $0 == 0x22 ? 2 : 1) } + [0x22]
    }

    static func literal(_ bytes: [UInt8]) -> [UInt8] {
        let doubled: [UInt8] = bytes.flatMap {
            repeatElement($0, count: $0 == 0x27 || $0 == 0x5C ? 2 : 1)
        }
        return (bytes.contains(0x5C) ? [0x45, 0x27] : [0x27]) + doubled + [0x27]
    }

    static func format(
        _ template: UnsafeRawBufferPointer, values: [[UInt8]?], to text: inout ValueWriter
    ) throws {
        var (reader, used): (ValueReader, Int) = (ValueReader(template), 0)
        func number() throws -> Int? {
            guard reader.next &- 0x30 < 10 else { return nil }
            guard let number = Int32(reader.text { $0 &- 0x30 < 10 }) else {
                throw FunctionError("number is out of range")
            }
            return Int(number)
        }
        func position() throws -> Int? {
            let start: Int = reader.position
            if let number = try number(), reader.skip("$") { return number }
            reader.position = start
            return nil
        }
        func value(at position: Int?) throws -> [UInt8]? {
            used = position ?? used + 1
            guard used > 0 else {
                throw FunctionError("the arguments of format() are numbered from 1")
            }
            guard used <= values.count else {
                throw FunctionError("too few arguments for format()")
            }
            return values[used - 1]
        }
        while !reader.isAtEnd {
            guard reader.skip("%"), reader.next != 0x25 else {
                text.write(try reader.take(1))
                continue
            }
            let place: Int? = try position()
            let isLeft: Bool = !reader.text { $0 == 0x2D }.isEmpty
            let width: Int? =
                try reader.skip("*")
                ? Int32(String(decoding: value(at: position()) ?? [0x30], as: UTF8.self)).map(
                    Int.init) : number() ?? 0
            guard let width else { throw FunctionError("a width in format() must be an integer") }
            let bytes: [UInt8] = try quoted(
                value(at: place), as: reader.isAtEnd ? 0 : reader.take(1)[0])
            let padding: Int = max(abs(width) - bytes.count { $0 & 0xC0 != 0x80 }, 0)
            try text.checkLength(adding: padding + bytes.count)
            let spaces = [UInt8](repeating: 0x20, count: padding)
            (isLeft || width < 0 ? bytes + spaces : spaces + bytes).withUnsafeBytes {
                text.write($0)
            }
        }
    }

    private static func quoted(_ value: [UInt8]?, as specifier: UInt8) throws -> [UInt8] {
        switch Unicode.Scalar(specifier) {
        case "s": return value ?? []
        case "L": return value.map(literal) ?? Array("NULL".utf8)
        case "I":
            guard let value else {
                throw FunctionError("null values cannot be formatted as an SQL identifier")
            }
            return name(value)
        default: throw FunctionError("unrecognized format() type specifier; use %s, %I, %L or %%")
        }
    }
}
