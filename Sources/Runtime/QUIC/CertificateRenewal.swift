import Synchronization

extension QUICSecurity {
    /// Has the endpoints of this process that were bound with these files take them as they are now, for connections that begin later;
    /// those that there are go on. Blocks while it reads.
    ///
    /// - Throws: `QUICError.file` when one of them cannot be used; all stays as it was then.
    public func renew() throws(QUICError) {
        let identity = try TLSIdentity(self)
        for place in RenewedIdentity.all.withLock({ $0 }) where place.value?.security == self { place.value?.identity = identity }
    }

    /// Throws unless an endpoint could load the files after some of them get new content, which is given by path. Blocks while it reads.
    package func check(replacing content: [String: [UInt8]]) throws(QUICError) {
        _ = try TLSIdentity(self, reading: TLSFiles(replaced: content))
    }
}

/// What an endpoint shows and trusts at present.
final class RenewedIdentity: Sendable {
    struct Reference: Sendable {
        weak var value: RenewedIdentity?
    }

    /// Of all endpoints in this process.
    fileprivate static let all = Mutex<[Reference]>([])

    let security: QUICSecurity
    private let current: Mutex<TLSIdentity>

    fileprivate(set) var identity: TLSIdentity {
        get { current.withLock { $0 } }
        set { current.withLock { $0 = newValue } }
    }

    /// - Throws: as `TLSIdentity`.
    init(_ security: QUICSecurity) throws(QUICError) {
        self.security = security
        current = Mutex(try TLSIdentity(security))
        Self.all.withLock { all in
            all.removeAll { $0.value == nil }
            all.append(Reference(value: self))
        }
    }
}
