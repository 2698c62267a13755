import CNghttp2
import PatinaIO

/// A complete HTTP/2 response.
public struct HTTP2Response: Hashable, Sendable {
    public var status = 0
    /// In order, with names in lower case. Trailers come last.
    public var fields: [HeaderField] = []
    public var body: [UInt8] = []

    /// The value of the last field of that name.
    public func value(of name: String) -> String? { fields.last { $0.name == name }?.value }
}

/// The client side of one HTTP/2 request or ping on a new connection. libnghttp2 does the framing.
///
/// `Sendable` is unchecked because the compiler does not know that only the connection's loop uses it.
final class HTTP2ClientCall: @unchecked Sendable {
    enum Content: Sendable {
        case ping
        case request(ClientRequest)
    }

    /// The maximum size of a response, including its headers.
    private static let limit = 1_024 * 1_024
    /// The maximum size of all frames. It also bounds the acknowledgements that wait for a server that does not read them.
    private static let framesLimit = 2 * limit
    /// What HTTP/2 adds to the size of each header (RFC 9113, section 6.5.2).
    private static let fieldOverhead = 32

    private var session: OpaquePointer?
    private var answer = HTTP2Response()
    private var answerBytes = 0
    private var frameBytes = 0
    private var body: ArraySlice<UInt8> = []
    private var result: Result<HTTP2Response, HTTPClientError>?

    init(_ content: Content, to endpoint: WebEndpoint) {
        nghttp2_session_client_new(&session, Self.callbacks, Unmanaged.passUnretained(self).toOpaque())
        var noPush = nghttp2_settings_entry(settings_id: Int32(NGHTTP2_SETTINGS_ENABLE_PUSH.rawValue), value: 0)
        nghttp2_submit_settings(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), &noPush, 1)
        switch content {
        case .ping: nghttp2_submit_ping(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), nil)
        case .request(let request): submit(request, endpoint)
        }
    }

    deinit { nghttp2_session_del(session) }

    private func output() -> [UInt8] {
        var result: [UInt8] = []
        var bytes: UnsafePointer<UInt8>?
        while true {
            let count = nghttp2_session_mem_send(session, &bytes)
            guard count > 0 else { return result }
            result += UnsafeBufferPointer(start: bytes, count: count)
        }
    }

    /// The result, or nil while the response is incomplete.
    ///
    /// - Parameter send: receives the bytes to send to the server.
    func receive(_ event: ClientConnection.Event, _ send: ([UInt8]) -> Void) -> Result<HTTP2Response, HTTPClientError>? {
        switch event {
        case .connected:
            send(output())
            return nil
        case .failed(let error): return .failure(error)
        case .ended: return .failure(.cutOff(reason: "the connection was closed"))
        case .bytes(let bytes):
            frameBytes += bytes.count
            guard frameBytes <= Self.framesLimit else { return .failure(.tooLong(limit: Self.limit)) }
            let count = nghttp2_session_mem_recv(session, bytes.bindMemory(to: UInt8.self).baseAddress, bytes.count)
            if let result { return result }
            send(output())
            // After an invalid frame, libnghttp2 sends GOAWAY and stops reading.
            return count < 0 || nghttp2_session_want_read(session) == 0 ? .failure(.malformed("it does not speak HTTP/2")) : nil
        }
    }

    private func submit(_ request: ClientRequest, _ endpoint: WebEndpoint) {
        var scheme = "http"
        if case .secure = endpoint { scheme = "https" }
        let own = [
            (":method", request.method), (":scheme", scheme), (":authority", request.host ?? endpoint.host), (":path", request.target),
        ]
        let texts = (own + request.fields.map { ($0.name.lowercased(), $0.value) }).map { (Array($0.0.utf8), Array($0.1.utf8)) }
        var memory = texts.flatMap { $0.0 + $0.1 }
        body = (request.body ?? [])[...]
        memory.withUnsafeMutableBufferPointer { memory in
            var position = memory.baseAddress
            let fields = texts.map { name, value in
                defer { position = position.map { $0 + name.count + value.count } }
                return nghttp2_nv(
                    name: position, value: position.map { $0 + name.count }, namelen: name.count, valuelen: value.count, flags: 0)
            }
            var provider = nghttp2_data_provider()
            provider.read_callback = { _, _, buffer, capacity, flags, _, owner in
                guard let owner = HTTP2ClientCall.owner(owner), let buffer else { return Int(NGHTTP2_ERR_CALLBACK_FAILURE.rawValue) }
                let part = owner.body.prefix(capacity)
                UnsafeMutableRawBufferPointer(start: buffer, count: capacity).copyBytes(from: part)
                owner.body = owner.body.dropFirst(part.count)
                if owner.body.isEmpty { flags?.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue }
                return part.count
            }
            if request.body == nil {
                nghttp2_submit_request(session, nil, fields, fields.count, nil, nil)
            } else {
                nghttp2_submit_request(session, nil, fields, fields.count, &provider, nil)
            }
        }
    }

    // MARK: Callbacks from nghttp2

    private static func owner(_ pointer: UnsafeMutableRawPointer?) -> HTTP2ClientCall? {
        pointer.map { Unmanaged<HTTP2ClientCall>.fromOpaque($0).takeUnretainedValue() }
    }

    private func count(_ bytes: Int) {
        answerBytes += bytes
        if answerBytes > Self.limit { result = result ?? .failure(.tooLong(limit: Self.limit)) }
    }

    private func received(_ name: String, _ value: String) {
        count(name.utf8.count + value.utf8.count + Self.fieldOverhead)
        guard result == nil else { return }
        if name == ":status" { answer.status = Int(value) ?? 0 } else { answer.fields.append(HeaderField(name, value)) }
    }

    private func received(_ data: UnsafeBufferPointer<UInt8>) {
        count(data.count)
        if result == nil { answer.body += data }
    }

    // Written once, and only read from then on.
    nonisolated(unsafe) private static let callbacks: OpaquePointer? = {
        var callbacks: OpaquePointer?
        nghttp2_session_callbacks_new(&callbacks)
        nghttp2_session_callbacks_set_on_header_callback(callbacks) { _, _, name, nameCount, value, valueCount, _, owner in
            let texts = (UnsafeBufferPointer(start: name, count: nameCount), UnsafeBufferPointer(start: value, count: valueCount))
            HTTP2ClientCall.owner(owner)?.received(String(decoding: texts.0, as: UTF8.self), String(decoding: texts.1, as: UTF8.self))
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) { _, _, _, data, count, owner in
            HTTP2ClientCall.owner(owner)?.received(UnsafeBufferPointer(start: data, count: count))
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, owner in
            guard let header = frame?.pointee.hd, let owner = HTTP2ClientCall.owner(owner) else { return 0 }
            let isPong = header.type == NGHTTP2_PING.rawValue && header.flags & UInt8(NGHTTP2_FLAG_ACK.rawValue) != 0
            // A server can finish its response without reading the whole request, and the stream then stays open.
            let isResponse = header.type == NGHTTP2_HEADERS.rawValue || header.type == NGHTTP2_DATA.rawValue
            let isEarlyEnd = isResponse && header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0 && !owner.body.isEmpty
            if isPong || isEarlyEnd { owner.result = owner.result ?? .success(owner.answer) }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, _, code, owner in
            guard let owner = HTTP2ClientCall.owner(owner) else { return 0 }
            let reason = "the stream was reset: \(String(cString: nghttp2_http2_strerror(code)))"
            owner.result = owner.result ?? (code == 0 ? .success(owner.answer) : .failure(.cutOff(reason: reason)))
            return 0
        }
        return callbacks
    }()
}
