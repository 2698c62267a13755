import PatinaProtocol
import PatinaTOML

/// `where` of a check: of which occurrences, or measured versions, it speaks. Terms that must all be true.
public struct Condition: Hashable, Sendable {
    package var terms: [Term]

    package struct Term: Hashable, Sendable {
        package var isNegated: Bool
        package var test: Test
    }

    package enum Test: Hashable, Sendable {
        /// A fault is active, or was until so long ago.
        case during(String, margin: Duration)
        /// A node of an occurrence is among these.
        case among(Role, Selector)
        /// The node's process runs.
        case up(Role)
        /// Nothing acknowledged can travel between observer and target.
        case partitioned
    }

    /// Who takes part in what a check is about.
    package enum Role: String, CaseIterable, Sendable {
        /// Who says it; for `propagation`, where a version becomes visible.
        case observer
        /// About whom it is said; for `propagation`, where the version was written.
        case target
    }

    /// What is wrong with a text, and what somebody may have meant.
    package struct Mistake: Error {
        package let message: String
        package var suggestion: String?
    }

    static let example = "\"not during(cut)\", \"observer in region:ams and target in node:0-3\" or \"not partitioned(observer, target)\""
    private static let words = ["not", "during", "partitioned", "observer in", "target in", "target.up", "observer.up"]

    /// The metrics that a condition can be put on.
    package static let metrics = ["propagation.count", "propagation.p50_ms", "propagation.p99_ms", "propagation.max_ms"]

    /// Reads terms that are joined by "and".
    package static func parse(_ text: String) throws(Mistake) -> Condition {
        var terms: [Term] = []
        for part in text.split(separator: " and ", omittingEmptySubsequences: false) { terms.append(try term(Quantity.trim(part))) }
        return Condition(terms: terms)
    }

    private static func term(_ text: String) throws(Mistake) -> Term {
        if text.hasPrefix("not ") {
            // A loop, because a long row of negations would overflow the stack.
            var (rest, isNegated) = (text[...], false)
            while rest.hasPrefix("not ") { (rest, isNegated) = (rest.dropFirst(4).drop { $0 == " " || $0 == "\t" }, !isNegated) }
            return Term(isNegated: isNegated, test: try term(String(rest)).test)
        }
        if let arguments = arguments(of: "during", text) {
            guard (1...2).contains(arguments.count), !arguments[0].isEmpty else {
                throw Mistake(message: "\"\(text)\": during needs a fault and perhaps a time after it, such as during(cut, 5s)")
            }
            guard arguments.count == 2 else { return Term(isNegated: false, test: .during(arguments[0], margin: .zero)) }
            guard let margin = Quantity.duration(arguments[1]) else {
                let reason = Quantity.refusal(of: arguments[1], otherwise: "is no time; expected something like during(cut, 5s)")
                throw Mistake(message: "\"\(text)\": \"\(arguments[1])\" \(reason)")
            }
            return Term(isNegated: false, test: .during(arguments[0], margin: margin))
        }
        if let arguments = arguments(of: "partitioned", text) {
            guard arguments == ["observer", "target"] || arguments == ["target", "observer"] else {
                throw Mistake(message: "\"\(text)\" is not understood", suggestion: "partitioned(observer, target)")
            }
            return Term(isNegated: false, test: .partitioned)
        }
        for role in Role.allCases {
            if text == "\(role.rawValue).up" { return Term(isNegated: false, test: .up(role)) }
            guard text.hasPrefix("\(role.rawValue) in ") else { continue }
            let word = Quantity.trim(text.dropFirst(role.rawValue.utf8.count + 4))
            guard let selector = Selector.parse(word), selector.isFixed else {
                throw Mistake(message: "\"\(word)\" in \"\(text)\" is no fixed selection; expected \"*\", \"node:3-7\" or \"region:ams\"")
            }
            return Term(isNegated: false, test: .among(role, selector))
        }
        let head = String(text.prefix { $0 != "(" })
        throw Mistake(
            message: "\"\(text)\" is no condition; expected terms like \(example), joined by \"and\"",
            suggestion: Spelling.nearest(to: head, among: words))
    }

    /// What stands in brackets after a word, at the commas; nil for another text.
    private static func arguments(of word: String, _ text: String) -> [String]? {
        guard text.hasPrefix("\(word)("), text.hasSuffix(")") else { return nil }
        return text.dropFirst(word.utf8.count + 1).dropLast().split(separator: ",", omittingEmptySubsequences: false).map {
            Quantity.trim($0)
        }
    }

    /// The form that `parse` reads.
    public var text: String {
        terms.map { term in
            let test =
                switch term.test {
                case .during(let id, let margin): margin == .zero ? "during(\(id))" : "during(\(id), \(Quantity.print(margin)))"
                case .among(let role, let selector): "\(role.rawValue) in \(selector.text)"
                case .up(let role): "\(role.rawValue).up"
                case .partitioned: "partitioned(observer, target)"
                }
            return term.isNegated ? "not \(test)" : test
        }.joined(separator: " and ")
    }

    /// True when some term is about the target of an occurrence.
    var needsTarget: Bool {
        terms.contains { term in
            switch term.test {
            case .partitioned, .among(.target, _), .up(.target): true
            case .during, .among(.observer, _), .up(.observer): false
            }
        }
    }

    /// The faults that terms name.
    package var faults: [String] { terms.compactMap { if case .during(let id, _) = $0.test { id } else { nil } } }

    /// Without the terms that say "not during" a fault that is not there.
    package func keeping(faults: [String]) -> Condition {
        Condition(
            terms: terms.filter { term in
                guard term.isNegated, case .during(let id, _) = term.test else { return true }
                return faults.contains { Self.names(id, $0) }
            })
    }

    /// True when `id` means the fault `other`: itself, or one of the strikes that shrinking has made of it.
    package static func names(_ id: String, _ other: String) -> Bool {
        if other == id { return true }
        guard other.hasPrefix(id + "-") else { return false }
        return other.dropFirst(id.utf8.count + 1).allSatisfy { $0.isNumber || $0 == "-" }
    }
}

extension Check.Occasion {
    /// True when it is about a node beside the one that says it.
    var hasTarget: Bool { self == .declaredDown || self == .suspected }
}
