import PatinaProtocol
import PatinaWeb

/// Builds the OpenAPI 3.1 description at `GET /v1/openapi.json`, which the start page, test tools and code generators read.
///
/// Each schema string holds the members of a JSON object without the braces. The texts are not escaped, so they must need no JSON escaping.
enum OpenAPI {
    struct Parameter: Sendable {
        enum Location: String { case query, header, path }

        let name: String
        let location: Location
        let isRequired: Bool
        let meaning: String?
        let schema: String

        init(_ name: String, in location: Location = .query, required: Bool = false, _ meaning: String?, _ schema: String) {
            self.name = name
            self.location = location
            isRequired = required || location == .path
            self.meaning = meaning
            self.schema = schema
        }

        fileprivate var json: String {
            let required = isRequired ? #" "required": true,"# : ""
            let description = meaning.map { #" "description": "\#($0)","# } ?? ""
            return #"{ "name": "\#(name)", "in": "\#(location.rawValue)",\#(required)\#(description) "schema": { \#(schema) } }"#
        }
    }

    /// A required JSON request body.
    struct Body: Sendable {
        let schema: String
        let example: String

        fileprivate var json: String {
            #"{ "required": true, "content": { "application/json": { "schema": { \#(schema) }, "example": \#(example) } } }"#
        }
    }

    /// A response, by its name under `components`.
    enum Answer: String {
        case transaction = "Transaction"
        case lines = "Lines"
        case counts = "Counts"
        case snapshotEnd = "SnapshotEnd"
        case health = "Health"
        case ready = "Ready"
        case cluster = "Cluster"
        case refused = "Refused"
        case failed = "Failed"
        case later = "Later"
    }

    /// Responses by status. Every operation also has a 4XX response.
    typealias Responses = KeyValuePairs<String, Answer>

    static func document(of routes: [Route]) -> [UInt8] {
        let paths = routes.map { route in
            let operations = route.operations.map { "      \"\($0.method)\": \(json($0.operation, route.need))" }
            return "    \"\(route.path)\": {\n\(operations.joined(separator: ",\n"))\n    }"
        }
        return Array("{\n\(head)\n  \"paths\": {\n\(paths.joined(separator: ",\n"))\n  },\n\(components)\n}\n".utf8)
    }

    private static func json(_ operation: Route.Operation, _ need: RoutePermission) -> String {
        var members = [#""summary": "\#(operation.summary)""#]
        members.append(#""description": "\#(need == .anyToken ? "Accepts any token" : "A named token needs the right \(need.rawValue)")""#)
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
            "description": "A SQLite database that is the same on every node. Rows and changes are streamed as one JSON value per line."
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
              "Transaction": { \#(errorHeader), "description": "The result of each statement, or the error that caused a rollback",
                "content": { "application/json": {
                "schema": { "type": "object", "required": ["results", "time", "version", "actor_id"], "properties": {
                  "results": { "type": "array", "items": { "type": "object", "properties": {
                    "rows_affected": { "type": "integer" }, "time": { "type": "number" }, "error": { "type": "string" },
                    "code": { "$ref": "#/components/schemas/ErrorCode" },
                    "columns": { "type": "array" }, "rows": { "type": "array" }, "rows_lost": { "type": "boolean" },
                    "notices": { "type": "array", "items": { "type": "string" } } } } },
                  "time": { "type": "number" }, "version": { "type": ["integer", "null"] }, "actor_id": { "type": "string" },
                  "position": { "type": "string" },
                  "repeated": { "type": "boolean" }, "code": { "type": "string" },
                  "durable": { "type": "object", "required": ["enough", "has", "missing"] } } } } } },
              "Lines": { "description": "One JSON value per line" },
              "Counts": { "description": "The total row count, and the names of unknown tables", "content": { "application/json": {
                "schema": { "type": "object", "required": ["total_row_count", "invalid_tables"], "properties": {
                  "total_row_count": { "type": "integer" }, "invalid_tables": { "type": "array", "items": { "type": "string" } } } } } } },
              "SnapshotEnd": { "description": "Whether the watch reports every change", "content": { "application/json": {
                "schema": { "type": "object", "required": ["complete"], "properties": { "complete": { "type": "boolean" } } } } } },
              "Health": { \#(errorHeader),
                "description": "Statistics of the node", "content": { "application/json": { "schema": { "type": "object" } } } },
              "Ready": { \#(errorHeader), "description": "True or false", "content": { "application/json": {
                "schema": { "type": "object", "required": ["ready"], "properties": { "ready": { "type": "boolean" } } } } } },
              "Cluster": { "description": "The cluster as this node sees it", "content": { "application/json": {
                "schema": { "type": "object", "required": ["time", "self", "health", "attention", "hosts"] } } } },
              "Refused": { \#(errorHeader), "description": "The request is invalid; the body gives the reason" },
              "Failed": { \#(errorHeader), "description": "A parameter is invalid, or the storage failed; the body gives the reason" },
              "Later": { \#(errorHeader), "description": "The agent is overloaded or unavailable; try again later" }
            }
          }
        """#
}
