// Goal: scripts give what the real engine gives, to the letter of its errors.
// Method: 1,852 recorded scripts; what differs is listed here with the reason, and a difference that is gone must leave the list.

import Foundation
import PatinaJSON
import PatinaTemplates
import Testing

@Suite struct ScriptVectorTests {
    /// Recorded results that are not ours, by their reason.
    static let differences: [String: [String]] = [
        "names a type of another language": ["data/array_index/19", "data/array_index/20", "data/array_index/21"],
        "writes to another character than the one that was named": [
            "data/string_index/19", "data/string_negative_assignment/01", "data/string_negative_assignment/02",
        ],
        "leaves out statements whose errors one would want to see": [
            "errors/caught/10", "errors/caught/32", "errors/caught/39", "errors/caught_type/04", "errors/caught_type/12",
            "functions/try_catch/41", "limits/string_size/07",
        ],
        "rewrites x = x + y as x += y, which reads x later": ["functions/data_race/11"],
        "parse_json reads JSON there with the parser of scripts": ["maps/parse_json/22", "maps/parse_json/28", "maps/parse_json/29"],
        "malformed JSON is an error here that scripts can catch, at the place of the call": [
            "errors/caught/47", "functions/try_catch/20", "maps/parse_json/12", "maps/parse_json/13", "maps/parse_json/24",
            "maps/parse_json/26", "maps/parse_json/27",
        ],
        "values carry no tags here": ["numbers/types/22"],
    ]

    static let files = try? FileManager.default.contentsOfDirectory(
        at: URL(filePath: #filePath).deletingLastPathComponent().appending(path: "Vectors"), includingPropertiesForKeys: nil)

    @Test("script vectors: recorded scripts give the recorded results and errors")
    func vectors() throws {
        let files = try #require(Self.files)
        var differing: [String] = []
        var count = 0
        for file in files.sorted(by: { $0.path < $1.path }) where file.pathExtension == "jsonl" {
            for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") {
                let vector = try JSONValue(json: Array(line.utf8))
                count += 1
                let answer = ScriptHarness.answer(vector)
                let isApproximate = vector["approx"] == .boolean(true)
                let wanted = [vector["result"], vector["newest"]].compactMap(\.self)
                if !wanted.contains(where: { agree($0, answer, isApproximate) }), case .string(let id)? = vector["id"] {
                    differing.append(id)
                }
            }
        }
        #expect(count == 1_852)
        #expect(differing.sorted() == Self.differences.values.flatMap(\.self).sorted())
    }

    private func agree(_ wanted: JSONValue, _ answer: JSONValue, _ isApproximate: Bool) -> Bool {
        if isApproximate, case .string(let left)? = wanted["value"], case .string(let right)? = answer["value"],
            let left = Double(left), let right = Double(right), left.isFinite
        {
            return abs(left - right) <= abs(left) * 1e-14
        }
        let keys =
            wanted["ok"] == .boolean(true) ? ["ok", "type", "value", "printed"] : ["ok", "kind", "message", "line", "position", "printed"]
        return keys.allSatisfy { (wanted[$0] ?? .null) == (answer[$0] ?? .null) }
    }
}
