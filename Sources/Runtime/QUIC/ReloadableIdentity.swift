import Synchronization

extension QUICSecurity {
    /// Reloads the certificate files for every endpoint of this process that uses them. Open connections continue, unless their peers are
    /// no longer trusted. Blocks while it reads.
    ///
    /// - Throws: `QUICError.file` if a file is unusable. Nothing changes in that case.
    public func renew() throws(QUICError) {
        let users = ReloadableIdentity.all.withLock { $0 }.compactMap(\.value).filter { $0.security == self }
        if users.isEmpty { _ = try TLSIdentity(self) }
        for user in users { try user.reload() }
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

    struct Observer: Sendable {
        /// Called after each reload, on its thread.
        let reloaded: @Sendable () -> Void
    }

    /// One entry for each endpoint in this process.
    fileprivate static let all = Mutex<[Reference]>([])

    let security: QUICSecurity
    private let current: Mutex<TLSIdentity>
    /// Locked for the whole of a reload, so that concurrent reloads cannot undo each other.
    private let managed: Mutex<ManagedCredentials>
    let observer = Mutex<Observer?>(nil)

    var identity: TLSIdentity { current.withLock { $0 } }

    /// - Throws: as `TLSIdentity`.
    init(_ security: QUICSecurity, managed: ManagedCredentials, reading files: TLSFiles = TLSFiles()) throws(QUICError) {
        let identity = try TLSIdentity(security, managed: managed, reading: files)
        self.security = security
        self.managed = Mutex(managed)
        current = Mutex(identity)
        Self.all.withLock { all in
            all.removeAll { $0.value == nil }
            all.append(Reference(value: self))
        }
    }

    /// Reads the files again, and replaces the managed credentials if new ones are given. Blocks. After an error, nothing has changed.
    func reload(_ new: ManagedCredentials? = nil) throws(QUICError) {
        try managed.withLock { managed throws(QUICError) in
            let identity = try TLSIdentity(security, managed: new ?? managed)
            managed = new ?? managed
            current.withLock { $0 = identity }
        }
        observer.withLock { $0 }?.reloaded()
    }
}
