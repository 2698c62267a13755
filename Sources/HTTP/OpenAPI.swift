import PatinaProtocol
import PatinaWeb

/// The description of the API for programs: `GET /v1/openapi.json`, in OpenAPI 3.1. The page at `/`, test tools and generators read it.
///
/// Schemas are the members of a JSON object, without its braces. Texts are ours, and have nothing that JSON would have to escape.
enum OpenAPI {
    struct Parameter: Sendable {
        enum Place: String { case query, header, path }

        let name: String
        let place: Place
        let isRequired: Bool
        let meaning: String?
        let schema: String

        init(_ name: String, in place: Place = .query, required: Bool = false, _ meaning: String?, _ schema: String) {
            self.name = name
            self.place = place
            isRequired = required || place == .path
            self.meaning = meaning
            self.schema = schema
        }

        fileprivate var json: String {
            let required = isRequired ? #" "required": true,"# : ""
            let description = meaning.map { #" "description": "\#($0)","# } ?? ""
            return #"{ "name": "\#(name)", "in": "\#(place.rawValue)",\#(required)\#(description) "schema": { \#(schema) } }"#
        }
    }

    /// JSON, which a request must have.
    struct Body: Sendable {
        let schema: String
        let example: String

        fileprivate var json: String {
            #"{ "required": true, "content": { "application/json": { "schema": { \#(schema) }, "example": \#(example) } } }"#
        }
    }

    /// By its name among the components.
    enum Answer: String {
        case transaction = "Transaction"
        case lines = "Lines"
        case counts = "Counts"
        case health = "Health"
        case ready = "Ready"
        case cluster = "Cluster"
        case refused = "Refused"
        case failed = "Failed"
        case later = "Later"
    }

    /// By status. Every operation may refuse besides.
    typealias Responses = KeyValuePairs<String, Answer>

    static func document(of routes: [Route]) -> [UInt8] {
        let paths = routes.map { route in
            let operations = route.operations.map { "      \"\($0.method)\": \(json($0.operation, route.need))" }
            return "    \"\(route.path)\": {\n\(operations.joined(separator: ",\n"))\n    }"
        }
        return Array("{\n\(head)\n  \"paths\": {\n\(paths.joined(separator: ",\n"))\n  },\n\(components)\n}\n".utf8)
    }

    private static func json(_ operation: Route.Operation, _ need: RouteNeed) -> String {
        var members = [#""summary": "\#(operation.summary)""#]
        members.append(#""description": "\#(need == .anyToken ? "Any token will do" : "A named token needs the right \(need.rawValue)")""#)
        if !operation.parameters.isEmpty {
            members.append("\"parameters\": [\(operation.parameters.map { "\n          " + $0.json }.joined(separator: ","))\n        ]")
        }
        if let body = operation.body { members.append(#""requestBody": \#(body.json)"#) }
        let answers: [(key: String, value: Answer)] = Array(operation.responses) + [("4XX", .refused)]
        let responses = answers.map { ##""\##($0.key)": { "$ref": "#/components/responses/\##($0.value.rawValue)" }"## }
        members.append(#""responses": { \#(responses.joined(separator: ", ")) }"#)
        return "{\n        \(members.joined(separator: ",\n        "))\n      }"
    }

    private static let head = #"""
          "openapi": "3.1.0",
          "info": {
            "title": "Patina", "version": "1",
            "description": "A SQLite database that is the same on every node. Rows and changes come as lines, each a JSON value of its own."
          },
          "security": [{}, { "token": [] }],
        """#

    private static let errorHeader = ##""headers": { "\##(ErrorHeader.code)": { "$ref": "#/components/headers/ErrorCode" } }"##

    private static let components = #"""
          "components": {
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
            "schemas": {
              "ErrorCode": { "type": "string", "description": "The kind of error. Later releases may add codes.", "examples": [
                \#(ErrorCode.all.map { "\"\($0)\"" }.joined(separator: ", "))
              ] },
              "Statement": { "oneOf": [
                { "type": "string" },
                { "type": "array", "minItems": 2, "maxItems": 2,
                  "prefixItems": [{ "type": "string" }, { "oneOf": [{ "type": "array" }, { "type": "object" }] }] },
                { "type": "object", "required": ["query"], "properties": {
                  "query": { "type": "string" }, "params": { "type": "array" }, "named_params": { "type": "object" } } },
                { "type": "object", "required": ["sql"], "additionalProperties": false, "minProperties": 2, "maxProperties": 2,
                  "properties": { "sql": { "type": "string" }, "args": { "type": ["array", "object"] },
                    "many": { "type": "array", "items": { "type": ["array", "object"] } } } }
              ] }
            },
            "headers": { "ErrorCode": {
              "description": "Present when the response reports an error", "schema": { "$ref": "#/components/schemas/ErrorCode" } } },
            "responses": {
              "Transaction": { \#(errorHeader), "description": "What each statement did, or the error that took everything back",
                "content": { "application/json": {
                "schema": { "type": "object", "required": ["results", "time", "version", "actor_id"], "properties": {
                  "results": { "type": "array", "items": { "type": "object", "properties": {
                    "rows_affected": { "type": "integer" }, "time": { "type": "number" }, "error": { "type": "string" },
                    "code": { "$ref": "#/components/schemas/ErrorCode" },
                    "columns": { "type": "array" }, "rows": { "type": "array" }, "rows_lost": { "type": "boolean" } } } },
                  "time": { "type": "number" }, "version": { "type": ["integer", "null"] }, "actor_id": { "type": "string" },
                  "repeated": { "type": "boolean" }, "code": { "type": "string" },
                  "durable": { "type": "object", "required": ["enough", "has", "missing"] } } } } } },
              "Lines": { "description": "A JSON value a line" },
              "Counts": { "description": "All rows together, and the names that are no table", "content": { "application/json": {
                "schema": { "type": "object", "required": ["total_row_count", "invalid_tables"], "properties": {
                  "total_row_count": { "type": "integer" }, "invalid_tables": { "type": "array", "items": { "type": "string" } } } } } } },
              "Health": { \#(errorHeader),
                "description": "Numbers about the node", "content": { "application/json": { "schema": { "type": "object" } } } },
              "Ready": { \#(errorHeader), "description": "True or false", "content": { "application/json": {
                "schema": { "type": "object", "required": ["ready"], "properties": { "ready": { "type": "boolean" } } } } } },
              "Cluster": { "description": "The cluster as this node sees it", "content": { "application/json": {
                "schema": { "type": "object", "required": ["time", "self", "health", "attention", "hosts"] } } } },
              "Refused": { \#(errorHeader), "description": "The request cannot be carried out as it is; the body says why" },
              "Failed": { \#(errorHeader), "description": "A parameter does not fit, or the storage failed; the body says why" },
              "Later": { \#(errorHeader), "description": "Too much at once, or not now: another try may work" }
            }
          }
        """#
}
