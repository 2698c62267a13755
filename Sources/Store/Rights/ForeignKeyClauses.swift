/// Removes foreign key clauses from a CREATE TABLE, so that it does not reveal hidden tables. They are not enforced, so the meaning is
/// unchanged.
enum ForeignKeyClauses {
    /// - Parameter isHidden: whether references to this table have to be removed.
    static func removing(from createTable: String, where isHidden: (String) -> Bool) -> String {
        let text = Array(createTable.utf8)
        let (scanner, tokens) = (SQLScanner(text), SQLScanner.tokens(of: text))
        let words = tokens.map { $0.kind == .quotedName ? "" : scanner.text(of: $0) }
        func word(_ place: Int) -> String { words.indices.contains(place) ? words[place] : "" }
        var (result, copied): ([UInt8], Int) = ([], 0)
        for place in words.indices.dropLast() where words[place] == "REFERENCES" && isHidden(scanner.name(of: tokens[place + 1])) {
            var (start, end) = (place, place + 2)
            if word(start - 1) == ")", let open = words[..<start].lastIndex(of: "("), word(open - 2) == "FOREIGN" { start = open - 2 }
            if word(start - 2) == "CONSTRAINT" { start -= 2 }
            if word(end) == "(", let close = words[end...].firstIndex(of: ")") { end = close + 1 }
            while true {
                if word(end) == "ON", word(end + 1) != "CONFLICT" {
                    end += ["SET", "NO"].contains(word(end + 2)) ? 4 : 3
                } else if word(end) == "MATCH" || word(end) == "INITIALLY" || word(end) == "NOT" && word(end + 1) == "DEFERRABLE" {
                    end += 2
                } else if word(end) == "DEFERRABLE" {
                    end += 1
                } else {
                    break
                }
            }
            // The comma stays for a constraint that follows without one of its own.
            if word(start - 1) == ",", [",", ")"].contains(word(end)) { start -= 1 }
            guard start > 0, end < tokens.count else { continue }
            result += text[copied..<max(copied, tokens[start - 1].range.upperBound)]
            // Removing several constraints that had no commas between them leaves one comma too many.
            if [",", ")"].contains(word(end)), result.last == UInt8(ascii: ",") { result.removeLast() }
            copied = tokens[end - 1].range.upperBound
            if tokens[end].kind == .word, tokens[end].range.lowerBound == copied { result.append(UInt8(ascii: " ")) }
        }
        return String(decoding: result + text[copied...], as: UTF8.self)
    }
}
