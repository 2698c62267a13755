import Synchronization

extension QUICSecurity {
    /// Reloads the certificate files for every endpoint of this process that uses them. New connections use the new files, and existing
    /// ones continue. Blocks while it reads.
    ///
    /// - Throws: `QUICError.file` if a file is unusable. Nothing changes in that case.
    public func renew() throws(QUICError) {
        let identity = try TLSIdentity(self)
        for place in ReloadableIdentity.all.withLock({ $0 }) where place.value?.security == self { place.value?.identity = identity }
    }

    /// Throws unless an endpoint could load the files after some of them get new content, which is given by path. Blocks while it reads.
    package func check(replacing content: [String: [UInt8]]) throws(QUICError) {
        _ = try TLSIdentity(self, reading: TLSFiles(replaced: content))
    }
}

/// Holds the current `TLSIdentity` of an endpoint, so that a certificate reload can replace it from another thread.
final class ReloadableIdentity: Sendable {
    struct Reference: Sendable {
        weak var value: ReloadableIdentity?
    }

    /// One entry for each endpoint in this process.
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
