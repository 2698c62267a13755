import PatinaJSON
import PatinaServices

/// The parsed body of `PUT /v1/txn`.
enum TransactionRequest {
    typealias Refusal = ConsulRequest.Refusal

    /// An element of `Errors` in Consul's response.
    struct Failure: Hashable {
        let position: Int
        let reason: String
    }

    case valid(KeyValueTransaction)
    case invalid([Failure])

    static let path = "/v1/txn"
    /// As in recent versions of Consul.
    private static let operationLimit = 128

    init(body: [UInt8]) throws(Refusal) {
        let document: JSONValue
        do throws(JSONError) { document = try JSONValue(json: body) } catch { throw Self.malformed("\(error)") }
        // Go encodes an empty list as null.
        guard let elements = document.isNull ? [] : document.array else { throw Self.malformed("expected an array of operations") }
        guard elements.count <= Self.operationLimit else {
            throw Refusal(413, "Transaction contains too many operations (\(elements.count) > \(Self.operationLimit))")
        }
        var (operations, failures): ([KeyValueTransaction.Operation], [Failure]) = ([], [])
        for (position, element) in elements.enumerated() {
            let (name, pair) = try Self.operation(element, at: position)
            guard let verb = KeyValueTransaction.Verb(rawValue: name) else {
                failures.append(Failure(position: position, reason: "unknown KV verb \(name.debugDescription)"))
                continue
            }
            if pair.key.isEmpty, verb != .deleteTree {
                failures.append(Failure(position: position, reason: "Must provide key"))
            } else if verb == .set && !KeyValuePair.isValid(key: pair.key) || verb == .delete && KeyValuePair.isTooLong(key: pair.key) {
                // A deletion stores its key too.
                failures.append(Failure(position: position, reason: "key \(pair.quotedKey) \(KeyValuePair.keyRule)"))
            }
            operations.append(KeyValueTransaction.Operation(verb, pair))
        }
        self = failures.isEmpty ? .valid(KeyValueTransaction(operations)) : .invalid(failures)
    }

    private static func operation(_ element: JSONValue, at position: Int) throws(Refusal) -> (verb: String, pair: KeyValuePair) {
        if ["Node", "Service", "Check"].contains(where: { element.member(like: $0)?.isNull == false }) {
            throw Refusal(501, "Patina has no transactions on the catalog: use /v1/catalog/register and /v1/catalog/deregister")
        }
        guard let fields = element.member(like: "KV"), let verb = fields.member(like: "Verb")?.string else {
            throw malformed("operation \(position): expected a KV object with a Verb")
        }
        if ["cas", "delete-cas", "check-index", "check-not-exists"].contains(verb) {
            throw Refusal(501, UnsupportedConsulRoutes.checkAndSet)
        }
        if ["lock", "unlock", "check-session"].contains(verb) { throw Refusal(501, UnsupportedConsulRoutes.sessions) }
        do throws(KeyValueError) { return (verb, try KeyValuePair(json: fields)) } catch {
            throw malformed("operation \(position): \(error.reason)")
        }
    }

    private static func malformed(_ reason: String) -> Refusal { Refusal(400, "Failed to parse body: \(reason)") }
}
