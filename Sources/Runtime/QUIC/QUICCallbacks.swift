import CNgtcp2
import Glibc

/// The user data by which ngtcp2's callbacks find their connection. It has a stable address and outlives the `ngtcp2_conn`.
final class CallbackTarget {
    /// The `ngtcp2_conn`, once it exists.
    var handle: OpaquePointer?
    unowned(unsafe) var connection: QUICConnection?

    var opaque: UnsafeMutableRawPointer { Unmanaged.passUnretained(self).toOpaque() }
}

/// The connection that a callback's user data refers to.
private func connection(_ data: UnsafeMutableRawPointer?) -> QUICConnection {
    guard let data, let connection = Unmanaged<CallbackTarget>.fromOpaque(data).takeUnretainedValue().connection else {
        preconditionFailure("ngtcp2 called back before its connection was created or after it was freed")
    }
    return connection
}

extension QUICConnection {
    /// The callbacks of both roles. They must not read, write or close. They only record what happened, and the endpoint acts on it after
    /// ngtcp2 returns.
    static let callbacks: ngtcp2_callbacks = {
        var table = ngtcp2_callbacks()
        table.client_initial = ngtcp2_crypto_client_initial_cb
        table.recv_client_initial = ngtcp2_crypto_recv_client_initial_cb
        table.recv_crypto_data = { handle, level, _, bytes, count, data in
            connection(data).tls.receive(UnsafeBufferPointer(start: bytes, count: count), at: level, of: handle)
        }
        table.encrypt = ngtcp2_crypto_encrypt_cb
        table.decrypt = ngtcp2_crypto_decrypt_cb
        table.hp_mask = ngtcp2_crypto_hp_mask_cb
        table.recv_retry = ngtcp2_crypto_recv_retry_cb
        table.update_key = ngtcp2_crypto_update_key_cb
        table.delete_crypto_aead_ctx = ngtcp2_crypto_delete_crypto_aead_ctx_cb
        table.delete_crypto_cipher_ctx = ngtcp2_crypto_delete_crypto_cipher_ctx_cb
        table.get_path_challenge_data = ngtcp2_crypto_get_path_challenge_data_cb
        table.version_negotiation = ngtcp2_crypto_version_negotiation_cb
        table.rand = { destination, count, _ in fillRandom(UnsafeMutableRawBufferPointer(start: destination, count: count)) }
        setLifecycleCallbacks(&table)
        setStreamCallbacks(&table)
        return table
    }()

    private static func setLifecycleCallbacks(_ table: inout ngtcp2_callbacks) {
        table.get_new_connection_id = { _, id, token, count, data in
            guard let id, let token else { return NGTCP2_ERR_CALLBACK_FAILURE }
            return connection(data).giveOutConnectionID(id, token: token, count: count)
        }
        table.remove_connection_id = { _, id, data in
            if let id { connection(data).withdrawConnectionID(ConnectionID(id.pointee)) }
            return 0
        }
        table.handshake_completed = { _, data in
            connection(data).handshakeCompleted()
            return 0
        }
        // A server can send 1-RTT packets with its Finished, which a client reads before it has sent its own. If they retire the first
        // connection ID or confirm the handshake, ngtcp2 crashes in the next write, so these two callbacks end the connection first.
        table.dcid_status = { _, status, sequence, _, _, data in
            guard status == NGTCP2_CONNECTION_ID_STATUS_TYPE_ACTIVATE else { return 0 }
            if sequence == 0 { connection(data).hasLeftHandshake = true }
            return connection(data).hasLeftHandshake ? 0 : NGTCP2_ERR_CALLBACK_FAILURE
        }
        table.handshake_confirmed = { _, data in
            guard connection(data).hasSentFinished else { return NGTCP2_ERR_CALLBACK_FAILURE }
            connection(data).handshakeConfirmed()
            return 0
        }
        table.recv_stateless_reset = { _, _, data in
            connection(data).wasReset = true
            return 0
        }
    }

    private static func setStreamCallbacks(_ table: inout ngtcp2_callbacks) {
        table.recv_stream_data = { _, flags, id, _, bytes, count, data, _ in
            connection(data).streamReceived(
                id, UnsafeBufferPointer(start: bytes, count: count),
                isLast: flags & UInt32(NGTCP2_STREAM_DATA_FLAG_FIN) != 0)
            return 0
        }
        table.acked_stream_data_offset = { _, id, offset, count, data, _ in
            connection(data).liveness.hasProgress = true
            connection(data).silence = nil
            connection(data).streamAcknowledged(id, to: offset + count)
            return 0
        }
        table.stream_reset = { _, id, _, _, data, _ in
            connection(data).streamReset(id)
            return 0
        }
        table.stream_close = { _, flags, id, _, data, _ in
            connection(data).streamClosed(id, cleanly: flags & UInt32(NGTCP2_STREAM_CLOSE_FLAG_APP_ERROR_CODE_SET) == 0)
            return 0
        }
        table.recv_datagram = { _, _, bytes, count, data in
            connection(data).datagramReceived(UnsafeBufferPointer(start: bytes, count: count))
            return 0
        }
    }
}
