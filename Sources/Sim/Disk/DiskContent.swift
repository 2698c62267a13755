import PatinaCore

/// The persistent state of a simulated disk: its files, and the deletions that are not yet durable.
struct DiskContent {
    /// The files, in order of creation.
    private(set) var files: NamedFiles<StoredFile> = [:]
    private var removed: NamedFiles<StoredFile> = [:]

    init() {}

    /// Creates a disk whose content is all durable, as after a power loss.
    init(_ contents: NamedFiles<[UInt8]>) { files = contents.mapValues { StoredFile(durable: $0) } }

    mutating func apply(_ operation: DiskOperation) {
        switch operation {
        case .create(let path): files[path] = StoredFile()
        case .write(let path, let bytes, let offset): files[path]?.write(bytes, at: offset)
        case .truncate(let path, let size): files[path]?.truncate(to: size)
        case .sync(let path):
            files[path]?.sync()
            // Journaling file systems such as ext4 and XFS write directory changes in order, so a later sync makes them durable. SQLite
            // relies on this: it deletes the rollback journal without a directory sync before it switches to WAL mode.
            removed.removeAll()
        case .remove(let path, let durable):
            guard let file = files[path] else { return }
            files[path] = nil
            if durable {
                // A directory sync covers all pending deletions.
                removed.removeAll()
            } else if file.isNamed {
                removed[path] = file
            }
        }
    }

    mutating func flip(bit: Int, of byte: Int, in path: String) { files[path]?.flip(bit: bit, of: byte) }

    /// The files after a power loss. A deleted file may reappear.
    func after(_ loss: StoredFile.Loss, using random: inout Random) -> NamedFiles<[UInt8]> {
        var left: NamedFiles<[UInt8]> = [:]
        for (path, file) in files {
            if let content = file.after(loss, using: &random) { left[path] = content }
        }
        for (path, file) in removed where left[path] == nil {
            let isBack =
                switch loss {
                case .everything: true
                case .nothing: false
                case .sectors(let kept): !random.chance(partsPerMillion: kept)
                }
            if isBack, let content = file.after(loss, using: &random) { left[path] = content }
        }
        return left
    }
}
