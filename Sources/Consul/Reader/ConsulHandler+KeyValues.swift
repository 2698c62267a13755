import PatinaHost
import PatinaIO
import PatinaJSON
import PatinaServices
import PatinaWeb

/// The routes of Consul's key-value store.
extension ConsulHandler {
    private struct KeyRead: Sendable {
        let topic: KeyValueTopic
        let form: KeyValueForm
        let isPretty: Bool

        var emptyDocument: KeyValueDocument { KeyValueDocument(topic, form, isPretty: isPretty) }

        /// The key of a list in the response cache. Base64 keeps prefixes apart that are equal as strings.
        var signature: String? {
            guard case .prefix(let prefix) = topic else { return nil }
            let kind = if case .keys(let separator) = form { "keys " + Base64.text(separator) } else { "entries" }
            return (isPretty ? "pretty " : "") + kind + " " + Base64.text(prefix)
        }
    }

    /// Responses about at most this many keys are built on the calling thread.
    private static let fewKeys = 2_000
    /// The memory that a streamed response needs besides its list of entries: one piece, and the largest value in base64.
    private static let streamBytes = 1 << 20

    func acceptKeyRequest(_ head: RequestHead, path: String) -> Acceptance {
        if let target = KeyValueRequest.redirection(of: path) {
            return .refuse(Response(status: 301, fields: [HeaderField("location", target + (head.query.map { "?\($0)" } ?? ""))]))
        }
        return checkMethod(head, "GET,PUT,DELETE", isWanted: head.method == .get || head.method == .put || head.method == .delete)
    }

    func answerKeyRequest(_ request: Request, path: String, _ exchange: Exchange, for caller: ServiceCaller?) {
        do throws(Refusal) {
            let options = try ConsulRequest(request.head)
            try reader.check(datacenter: options.query["dc"])
            let isPretty = options.query["pretty"] != nil
            switch try KeyValueRequest(request.head.method, path: path, options.query) {
            case .read(let topic, let form):
                let exchange = caller.map { exchange.relayed(revokedBy: $0.watch) } ?? exchange
                let read = KeyRead(topic: topic, form: form, isPretty: isPretty)
                let isWaiting = options.index.map { index in
                    BlockingQuery(exchange) { _ in respond(to: read, exchange) }
                        .wait(for: topic, beyond: index, in: keys.mirror, atMost: options.wait, on: loop, foreign: foreignIndexes)
                }
                if isWaiting != true { respond(to: read, exchange) }
            case .put(let key, let flags): submit(.put(key, KeyValueCell(request.body, flags: flags)), exchange, for: caller, isPretty)
            case .delete(let topic): submit(.delete(topic), exchange, for: caller, isPretty)
            }
        } catch {
            exchange.respond(Self.text(error))
        }
    }

    private func submit(_ write: KeyValueStore.Write, _ exchange: Exchange, for caller: ServiceCaller?, _ isPretty: Bool) {
        keys.submit(write, as: authenticator.isOpen ? nil : ServiceCaller.name(of: caller), on: loop) { error in
            if let error { return exchange.respond(Self.text(Refusal(500, error.reason))) }
            exchange.respond(Self.response(200, contentType: "application/json", Array((isPretty ? "true\n" : "true").utf8)))
        }
    }

    // MARK: Reading

    private func respond(to read: KeyRead, _ exchange: Exchange) {
        // The node may have moved to another cluster while the query was blocked.
        guard reader.catalogue.availability.mayServeCatalog else { return exchange.respond(noLeaderResponse) }
        if let listing = keys.promptListing(of: read.topic), let response = shortResponse(to: read, listing) {
            return exchange.respond(response)
        }
        Task {
            do throws(KeyValueError) {
                if let response = shortResponse(to: read, try await keys.listing(of: read.topic)) { return exchange.respond(response) }
                for isLong in [false, true] {
                    guard let place = await budget.enter(isLong: isLong) else { break }
                    let listing = try await keys.listing(of: read.topic)
                    guard place.made(Self.streamBytes + 8 * listing.entries.count, isLong: true) else { continue }
                    try await stream(read, listing, exchange)
                    return withExtendedLifetime(place) {}
                }
                exchange.respond(Self.text(Refusal(503, "too many large responses are in progress: retry later")))
            } catch {
                exchange.respond(Self.text(Refusal(500, error.reason)))
            }
        }
    }

    /// Nil if the response is large, or needs a value that is not in memory.
    private func shortResponse(to read: KeyRead, _ listing: KeyValueListing) -> Response? {
        guard listing.entries.count <= Self.fewKeys else { return nil }
        let signature = listing.entries.isEmpty ? nil : read.signature
        if let signature, let body = bodies.body(signature, asOf: listing.index) {
            return Self.response(200, contentType: "application/json", fields: stateFields(index: listing.index), body)
        }
        var document = read.emptyDocument
        var bytes = 0
        for entry in listing.entries {
            guard let valueBytes = document.needsValues ? entry.cell?.value.count : 0 else { return nil }
            bytes += entry.key.count + valueBytes
        }
        guard bytes <= Self.pieceBytes else { return nil }
        for entry in listing.entries { document.add(entry, entry.cell) }
        let response = response(to: read, &document, index: listing.index)
        if let signature { bodies.keep(response.body, signature, asOf: listing.index) }
        return response
    }

    private func response(to read: KeyRead, _ document: inout KeyValueDocument, index: UInt64) -> Response {
        let fields = stateFields(index: index)
        if document.isEmpty, !reader.catalogue.availability.mayAnswerEmpty { return noLeaderResponse }
        // Only the list of all keys may be empty.
        guard !document.isEmpty || !document.needsValues && read.topic == .prefix([]) else { return Self.response(404, fields: fields) }
        guard read.form == .raw else { return Self.response(200, contentType: "application/json", fields: fields, document.finish()) }
        // A browser must not run a value as a page.
        let guards = [HeaderField("x-content-type-options", "nosniff"), HeaderField("content-security-policy", "sandbox")]
        return Self.response(200, contentType: "text/plain", fields: fields + guards, document.finish())
    }

    /// Sends a list in pieces, with backpressure. It throws only if nothing was sent yet.
    private func stream(_ read: KeyRead, _ listing: KeyValueListing, _ exchange: Exchange) async throws(KeyValueError) {
        var document = read.emptyDocument
        var hasBegun = false
        for entry in listing.entries {
            if document.pendingBytes >= Self.pieceBytes {
                if !hasBegun {
                    let fields = Self.defaultFields + stateFields(index: listing.index)
                    exchange.begin(status: 200, contentType: "application/json", fields: fields)
                    hasBegun = true
                }
                guard await exchange.write(document.take()) == .wanted else { return }
            }
            do throws(KeyValueError) {
                let cell = document.needsValues ? try await keys.cell(of: entry) : nil
                document.add(entry, cell)
            } catch {
                guard hasBegun else { throw error }
                return exchange.abort()
            }
        }
        guard hasBegun else { return exchange.respond(response(to: read, &document, index: listing.index)) }
        if await exchange.write(document.finish()) == .wanted { exchange.finish() }
    }
}
