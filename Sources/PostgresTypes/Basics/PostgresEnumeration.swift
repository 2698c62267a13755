/// An enumeration that a client has declared. Its values are their labels, so adding a label changes no stored value.
package final class PostgresEnumeration: Sendable {
    /// In their order.
    let labels: [[UInt8]]
    let facts: PostgresTypeFacts
    let arrayFacts: PostgresTypeFacts
    private let ranks: [[UInt8]: Int]

    package init(name: String, oid: UInt32, arrayOID: UInt32, labels: [[UInt8]]) {
        self.labels = labels
        ranks = Dictionary(zip(labels, 0...)) { first, _ in first }
        facts = PostgresTypeFacts(
            oid: oid, name: name, sqlName: PostgresIdentifier.quoted(name), length: 4, typeClass: "e", category: "E", isPreferred: false,
            alignment: "i", storage: "p", collationOID: 0, arrayOID: arrayOID, elementOID: 0, functionPrefix: "enum_")
        arrayFacts = facts.arrayType
    }

    package var type: PostgresType { PostgresType(oid: facts.oid, enumeration: self) }

    func rank(of label: [UInt8]) -> Int? { ranks[label] }
}
