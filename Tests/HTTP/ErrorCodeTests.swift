import Foundation
import PatinaCore
import PatinaProtocol
import PatinaStore
import TestSupport
import Testing

@testable import PatinaHTTP

// Goal: every HTTP error carries a code, bodies change only on request, and the manual lists exactly the declared codes.

@Suite("HTTP error codes")
struct ErrorCodeTests {
    private static let optIn = [("content-type", "application/json"), ("patina-inline-codes", "true")]

    @Test("codes: the manual's table lists the declared codes")
    func manual() throws {
        let page = URL(fileURLWithPath: #filePath).appending(path: "../../../docs/reference/errors.md").standardized
        let section = try String(contentsOf: page, encoding: .utf8).components(separatedBy: "## Outcome of a failed transaction")[0]
        let listed = section.split(separator: "\n").filter { $0.hasPrefix("| `") }.map { String($0.split(separator: "`")[1]) }
        #expect(listed == ErrorCode.all.map(\.rawValue))
    }

    @Test(
        "codes: a failed transaction has its code in the header, and in the result only on request",
        arguments: [
            (StoreError.sqlite(code: 1, message: "near \"x\": syntax error", sql: "A"), ErrorCode.syntaxError),
            (.sqlite(code: 1555, message: "UNIQUE", sql: "A"), .constraintFailed),
            (.sqlite(code: 3091, message: "STRICT", sql: "A"), .datatypeMismatch),
            (.sqlite(code: 5, message: "locked", sql: nil), .databaseLocked), (.sqlite(code: 13, message: "full", sql: nil), .diskFull),
            (.sqlite(code: 1034, message: "fsync", sql: nil), .outcomeUnknown), (.timedOut("slow"), .timeout), (.interrupted, .timeout),
            (.tooLarge(message: "large"), .limitExceeded), (.busy(message: "busy"), .overloaded), (.closed, .unavailable),
            (.parameter(message: "few", sql: "A"), .invalidParameter), (.keyOfAnotherTransaction, .idempotencyKeyReused),
        ])
    func transaction(error: StoreError, code: ErrorCode) async throws {
        var backend = ScriptedBackend()
        backend.onTransact = { (_, _) async throws(StoreError) in throw error }
        try await withServer(backend) { url in
            let plain = try await send(.post, url + "/v1/transactions", body: #"["A"]"#)
            #expect(plain.headers["patina-error-code"] == [code.rawValue])
            #expect(plain.json?["results"]?.array?.map { $0["code"] } == [nil])
            let asked = try await send(.post, url + "/v1/transactions", body: #"["A"]"#, headers: Self.optIn)
            #expect(asked.json?["results"]?.array?.first?["code"]?.string == code.rawValue)
        }
    }

    @Test("codes: refused requests have one, and successes do not")
    func refusals() async throws {
        try await withServer { url in
            let responses = [
                try await send(.get, url + "/v1/absent"), try await send(.put, url + "/v1/queries"),
                try await send(.post, url + "/v1/queries", body: "{"), try await send(.get, url + "/v1/health"),
            ]
            #expect(responses.map { $0.headers["patina-error-code"] } == [["not_found"], ["bad_request"], ["bad_request"], []])
        }
    }
}
