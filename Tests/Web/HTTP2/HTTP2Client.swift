// Goal: an HTTP/2 client in memory, and frames that no client sends.

import CNghttp2

@testable import PatinaWeb

/// A client on the client's half of libnghttp2, connected to a `MemoryClient`.
final class HTTP2Client {
    struct Answer: Equatable {
        var fields: [String: String] = [:]
        var body: [UInt8] = []
        /// The code with which the stream was closed; nil while it is open.
        var code: UInt32?
        var status: String? { fields[":status"] }
        var text: String { String(decoding: body, as: UTF8.self) }
    }

    let memory: MemoryClient
    private(set) var answers: [Int32: Answer] = [:]
    /// The last stream of each GOAWAY, and its code.
    private(set) var goodbyes: [[Int64]] = []
    private var session: OpaquePointer?
    private var bodies: [Int32: [UInt8]] = [:]
    /// False: the client keeps its windows shut.
    var isReading = true

    init(_ memory: MemoryClient = MemoryClient(), window: UInt32 = 65_535) {
        self.memory = memory
        var callbacks: OpaquePointer?
        nghttp2_session_callbacks_new(&callbacks)
        nghttp2_session_callbacks_set_on_header_callback(callbacks) { _, frame, name, nameCount, value, valueCount, _, owner in
            let fields = (UnsafeBufferPointer(start: name, count: nameCount), UnsafeBufferPointer(start: value, count: valueCount))
            HTTP2Client.from(owner).answers[frame!.pointee.hd.stream_id, default: Answer()].fields[
                String(decoding: fields.0, as: UTF8.self)] =
                String(decoding: fields.1, as: UTF8.self)
            return 0
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) { session, _, id, data, count, owner in
            let client = HTTP2Client.from(owner)
            client.answers[id, default: Answer()].body += UnsafeBufferPointer(start: data, count: count)
            if client.isReading { nghttp2_session_consume(session, id, count) }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, id, code, owner in
            HTTP2Client.from(owner).answers[id, default: Answer()].code = code
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, owner in
            if frame!.pointee.hd.type == NGHTTP2_GOAWAY.rawValue {
                HTTP2Client.from(owner).goodbyes.append([
                    Int64(frame!.pointee.goaway.last_stream_id), Int64(frame!.pointee.goaway.error_code),
                ])
            }
            return 0
        }
        var option: OpaquePointer?
        nghttp2_option_new(&option)
        nghttp2_option_set_no_auto_window_update(option, 1)
        nghttp2_session_client_new2(&session, callbacks, Unmanaged.passUnretained(self).toOpaque(), option)
        nghttp2_session_callbacks_del(callbacks)
        nghttp2_option_del(option)
        var entry = nghttp2_settings_entry(settings_id: Int32(NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE.rawValue), value: window)
        nghttp2_submit_settings(session, 0, &entry, 1)
    }

    deinit { nghttp2_session_del(session) }

    private static func from(_ pointer: UnsafeMutableRawPointer?) -> HTTP2Client {
        Unmanaged<HTTP2Client>.fromOpaque(pointer!).takeUnretainedValue()
    }

    /// Submits a request, and gives the number of its stream.
    ///
    /// - Parameter body: nil for none; with `isOpen` more could follow.
    func request(
        _ method: String, _ path: String, _ fields: [(String, String)] = [], body: [UInt8]? = nil, isOpen: Bool = false,
        authority: String = "x"
    ) -> Int32 {
        // CONNECT names a server and nothing else.
        let target = path.isEmpty ? [] : [(":path", path), (":scheme", "http")]
        let all = [(":method", method)] + target + [(":authority", authority)] + fields
        let texts = all.map { (Array($0.0.utf8), Array($0.1.utf8)) }
        var memory: [UInt8] = []
        for text in texts { memory += text.0 + text.1 }
        return memory.withUnsafeMutableBufferPointer { memory in
            var position = memory.baseAddress!
            let list = texts.map { name, value in
                defer { position += name.count + value.count }
                return nghttp2_nv(name: position, value: position + name.count, namelen: name.count, valuelen: value.count, flags: 0)
            }
            guard let body else { return nghttp2_submit_request(session, nil, list, list.count, nil, nil) }
            var provider = nghttp2_data_provider()
            provider.source.fd = isOpen ? 1 : 0
            provider.read_callback = { _, id, buffer, capacity, flags, source, owner in
                let client = HTTP2Client.from(owner)
                let rest = client.bodies[id] ?? []
                let count = min(capacity, rest.count)
                for index in 0..<count { buffer![index] = rest[index] }
                client.bodies[id] = Array(rest.dropFirst(count))
                if rest.count > count { return count }
                if source!.pointee.fd == 1 { return count > 0 ? count : Int(NGHTTP2_ERR_DEFERRED.rawValue) }
                flags!.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue
                return count
            }
            let id = nghttp2_submit_request(session, nil, list, list.count, &provider, nil)
            bodies[id] = body
            return id
        }
    }

    func reset(_ id: Int32) { nghttp2_submit_rst_stream(session, 0, id, NGHTTP2_CANCEL.rawValue) }

    /// Lets both sides talk until they have nothing to say.
    func talk() {
        while true {
            var sent: [UInt8] = []
            var bytes: UnsafePointer<UInt8>?
            while case let count = nghttp2_session_mem_send(session, &bytes), count > 0 {
                sent += UnsafeBufferPointer(start: bytes, count: count)
            }
            if !sent.isEmpty { memory.send(sent) }
            memory.turn()
            let received = memory.takeBytes()
            if received.isEmpty, sent.isEmpty { return }
            _ = nghttp2_session_mem_recv(session, received, received.count)
        }
    }

    func answer(
        _ method: String, _ path: String, _ fields: [(String, String)] = [], body: [UInt8]? = nil, authority: String = "x"
    ) -> Answer? {
        let id = request(method, path, fields, body: body, authority: authority)
        talk()
        return answers[id]
    }
}

/// Frames made by hand.
enum Frame {
    static let preface = Array("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".utf8)
    static let settings = make(4, 0, 0, [])

    static func make(_ type: UInt8, _ flags: UInt8, _ stream: UInt32, _ payload: [UInt8]) -> [UInt8] {
        let count = UInt32(payload.count)
        let numbers = [UInt8(count >> 16), UInt8(count >> 8 & 255), UInt8(count & 255), type, flags]
        return numbers + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: stream >> UInt32($0)) } + payload
    }

    /// GET / over http, without `:authority` but with a host: from the static table, and a literal.
    static let get: [UInt8] = [0x82, 0x84, 0x86, 0x41, 0x01, 0x78]

    /// The types of the frames in `bytes`, each with its payload.
    static func parse(_ bytes: [UInt8]) -> [(type: UInt8, flags: UInt8, payload: [UInt8])] {
        var result: [(type: UInt8, flags: UInt8, payload: [UInt8])] = []
        var rest = bytes[...]
        while rest.count >= 9 {
            let head = Array(rest.prefix(9))
            let count = Int(head[0]) << 16 | Int(head[1]) << 8 | Int(head[2])
            rest = rest.dropFirst(9)
            result.append((head[3], head[4], Array(rest.prefix(count))))
            rest = rest.dropFirst(count)
        }
        return result
    }
}
