/// Quotes and splits the names of SQL objects.
package enum PostgresIdentifier {
    /// The result of `quote_ident`.
    package static func quoted(_ name: String) -> String {
        let isPlain = name.utf8.allSatisfy { $0.isDigit || $0 == ascii("_") || $0.isLetter && $0 >= 97 }
        if isPlain, name.utf8.first?.isDigit == false, !keywords.contains(name[...]) { return name }
        return "\"" + name.utf8.flatMap { $0 == 34 ? [34, 34] : [$0] }.string + "\""
    }

    /// Splits a qualified name at its dots. Parts that are not quoted become lower case.
    package static func parts(_ text: [UInt8], allowsRest: Bool = false) throws -> [[UInt8]] {
        let invalid = PostgresError.invalidArgument("string is not a valid identifier: \"\(PostgresError.excerpt(text))\"")
        var cursor = TextCursor(text)
        var parts: [[UInt8]] = []
        repeat {
            cursor.skipBlanks()
            var part: [UInt8] = []
            if cursor.next != 34, !cursor.next.isDigit, cursor.next != ascii("$") {
                part = cursor.take { $0.isLetter || $0.isDigit || $0 > 127 || "_$".utf8.contains($0) }.map { $0.isLetter ? $0 | 32 : $0 }
            } else {
                while cursor.skip("\"") {
                    part += cursor.take { $0 != 34 }
                    guard cursor.skip("\"") else { throw invalid }
                    if cursor.next == 34 { part.append(34) }
                }
            }
            guard !part.isEmpty else { throw invalid }
            try FunctionMeter.charge(part.heldBytes)
            parts.append(part)
            try PostgresValueLimits.check(elements: parts.count)
            cursor.skipBlanks()
        } while cursor.skip(".")
        guard cursor.isAtEnd || allowsRest else { throw invalid }
        return parts
    }

    /// The keywords that cannot be used everywhere as names.
    private static let keywords: Set<Substring> = Set(
        """
        all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both case cast char
        character check coalesce collate collation column concurrently constraint create cross current_catalog current_date
        current_role current_schema current_time current_timestamp current_user dec decimal default deferrable desc distinct do else
        end except exists extract false fetch float for foreign freeze from full grant greatest group grouping having ilike in
        initially inner inout int integer intersect interval into is isnull join lateral leading least left like limit localtime
        localtimestamp national natural nchar none normalize not notnull null nullif numeric offset on only or order out outer overlaps
        overlay placing position precision primary real references returning right row select session_user setof similar smallint some
        substring symmetric table tablesample then time timestamp to trailing treat trim true union unique user using values varchar
        variadic verbose when where window with xmlattributes xmlconcat xmlelement xmlexists xmlforest xmlnamespaces xmlparse xmlpi
        xmlroot xmlserialize xmltable
        """.split(whereSeparator: \.isWhitespace))
}
