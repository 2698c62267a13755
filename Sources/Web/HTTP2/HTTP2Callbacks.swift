import CNghttp2

/// The glue between `HTTP2Session` and libnghttp2: C callbacks and pointer-based structures.
enum HTTP2Callbacks {
    // Written once, and only read from then on.
    nonisolated(unsafe) private static let callbacks: OpaquePointer = makeCallbacks()
    nonisolated(unsafe) private static let options: OpaquePointer = makeOptions()

    /// - Parameter owner: receives the callbacks, and must outlive the session.
    static func makeSession(for owner: HTTP2Session, limits: WebLimits) -> OpaquePointer {
        var session: OpaquePointer?
        let code = nghttp2_session_server_new2(&session, callbacks, Unmanaged.passUnretained(owner).toOpaque(), options)
        guard let session, code == 0 else { preconditionFailure("no memory for an HTTP/2 session") }
        let entries = [
            (NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, limits.streams), (NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, limits.streamWindow),
            (NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, limits.headBytes),
            // Without RFC 7540 priorities, libnghttp2 need not remember closed streams.
            (NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1),
        ].map { nghttp2_settings_entry(settings_id: Int32($0.0.rawValue), value: UInt32($0.1)) }
        nghttp2_submit_settings(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), entries, entries.count)
        nghttp2_session_set_local_window_size(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), 0, Int32(limits.connectionWindow))
        return session
    }

    /// Submits the response headers.
    ///
    /// - Parameter hasBody: libnghttp2 then asks the session for body bytes.
    static func submit(_ head: ResponseHead, length: Int?, hasBody: Bool, date: DateHeader?, on id: Int32, of session: OpaquePointer) {
        HTTP2Fields.with(head, length: length, date: date) { fields in
            var provider = nghttp2_data_provider()
            provider.read_callback = { session, id, buffer, capacity, flags, _, owner in
                guard let owner = HTTP2Callbacks.owner(owner), let buffer else { return Int(NGHTTP2_ERR_CALLBACK_FAILURE.rawValue) }
                guard let (count, isEnd) = owner.fill(UnsafeMutableRawBufferPointer(start: buffer, count: capacity), from: id) else {
                    return Int(NGHTTP2_ERR_DEFERRED.rawValue)
                }
                if isEnd { flags?.pointee |= NGHTTP2_DATA_FLAG_EOF.rawValue }
                return count
            }
            if hasBody {
                nghttp2_submit_response(session, id, fields.baseAddress, fields.count, &provider)
            } else {
                nghttp2_submit_response(session, id, fields.baseAddress, fields.count, nil)
            }
        }
    }

    /// Sends `100 Continue`, which tells the client to send its body.
    static func askForBody(on id: Int32, of session: OpaquePointer) {
        let (name, value): (StaticString, StaticString) = (":status", "100")
        var field = nghttp2_nv(
            name: UnsafeMutablePointer(mutating: name.utf8Start), value: UnsafeMutablePointer(mutating: value.utf8Start),
            namelen: name.utf8CodeUnitCount, valuelen: value.utf8CodeUnitCount, flags: UInt8(NGHTTP2_NV_FLAG_NONE.rawValue))
        nghttp2_submit_headers(session, UInt8(NGHTTP2_FLAG_NONE.rawValue), id, nil, &field, 1, nil)
    }

    private static func owner(_ pointer: UnsafeMutableRawPointer?) -> HTTP2Session? {
        pointer.map { Unmanaged<HTTP2Session>.fromOpaque($0).takeUnretainedValue() }
    }

    private static func makeOptions() -> OpaquePointer {
        var option: OpaquePointer?
        nghttp2_option_new(&option)
        guard let option else { preconditionFailure("no memory for the options of HTTP/2") }
        // Manual window updates pass backpressure on to the client.
        nghttp2_option_set_no_auto_window_update(option, 1)
        nghttp2_option_set_no_closed_streams(option, 1)
        return option
    }

    private static func makeCallbacks() -> OpaquePointer {
        var callbacks: OpaquePointer?
        nghttp2_session_callbacks_new(&callbacks)
        guard let callbacks else { preconditionFailure("no memory for the callbacks of HTTP/2") }
        nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks) { _, frame, owner in
            guard let frame, frame.pointee.headers.cat == NGHTTP2_HCAT_REQUEST, let owner = HTTP2Callbacks.owner(owner) else { return 0 }
            return owner.streamBegan(frame.pointee.hd.stream_id) ? 0 : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue
        }
        nghttp2_session_callbacks_set_on_header_callback(callbacks) { _, frame, name, nameCount, value, valueCount, _, owner in
            guard let frame, let owner = HTTP2Callbacks.owner(owner) else { return 0 }
            let isTaken = owner.received(
                UnsafeRawBufferPointer(start: name, count: nameCount), UnsafeRawBufferPointer(start: value, count: valueCount),
                on: frame.pointee.hd.stream_id)
            return isTaken ? 0 : NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE.rawValue
        }
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks) { _, _, id, data, count, owner in
            HTTP2Callbacks.owner(owner)?.received(UnsafeRawBufferPointer(start: data, count: count), on: id)
            return 0
        }
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks) { _, frame, owner in
            guard let header = frame?.pointee.hd, let owner = HTTP2Callbacks.owner(owner) else { return 0 }
            let isHeaders = header.type == NGHTTP2_HEADERS.rawValue
            guard isHeaders || header.type == NGHTTP2_DATA.rawValue else { return 0 }
            let isWhole = header.flags & UInt8(NGHTTP2_FLAG_END_STREAM.rawValue) != 0
            if isHeaders { owner.headEnded(header.stream_id, hasBody: !isWhole) }
            if isWhole { owner.requestEnded(header.stream_id) }
            return 0
        }
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks) { _, id, _, owner in
            HTTP2Callbacks.owner(owner)?.streamClosed(id)
            return 0
        }
        return callbacks
    }
}
