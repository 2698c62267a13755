import CSQLite

/// Overrides some I/O methods of an open SQLite file and attaches state to it. The file object and its other methods are unchanged.
@usableFromInline package struct FileShim<State> {
    /// The replacement method table, followed by a `Rest`.
    @usableFromInline let memory: UnsafeMutableRawPointer

    @usableFromInline struct Rest {
        @usableFromInline let below: UnsafePointer<sqlite3_io_methods>
        @usableFromInline var state: State
    }

    @inlinable var rest: UnsafeMutablePointer<Rest> {
        (memory + MemoryLayout<sqlite3_io_methods>.stride).assumingMemoryBound(to: Rest.self)
    }

    /// The file's original methods.
    @inlinable package var below: UnsafePointer<sqlite3_io_methods> { rest.pointee.below }

    @inlinable package var state: State {
        get { rest.pointee.state }
        nonmutating _modify { yield &rest.pointee.state }
    }

    /// - Parameter change: overrides methods. It has to override `xClose` to call `close`, unless the shim is removed before the file is
    ///   closed.
    @discardableResult
    package init(before file: UnsafeMutablePointer<sqlite3_file>, _ state: State, change: (inout sqlite3_io_methods) -> Void) {
        let below: UnsafePointer<sqlite3_io_methods> = file.pointee.pMethods
        var methods = below.pointee
        change(&methods)
        let offset = MemoryLayout<sqlite3_io_methods>.stride
        memory = .allocate(byteCount: offset + MemoryLayout<Rest>.stride, alignment: MemoryLayout<Rest>.alignment)
        (memory + offset).initializeMemory(as: Rest.self, to: Rest(below: below, state: state))
        file.pointee.pMethods = UnsafePointer(memory.initializeMemory(as: sqlite3_io_methods.self, to: methods))
    }

    /// The shim that is installed on the file.
    @inlinable package init(of file: UnsafeMutablePointer<sqlite3_file>?) {
        guard let methods = file?.pointee.pMethods else { preconditionFailure("SQLite must pass an open file") }
        memory = UnsafeMutableRawPointer(mutating: methods)
    }

    /// Restores the file's original methods. The shim must not be used afterwards.
    package func remove(from file: UnsafeMutablePointer<sqlite3_file>?) {
        file?.pointee.pMethods = below
        rest.deinitialize(count: 1)
        memory.deallocate()
    }

    package static func close(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Int32 {
        let shim = FileShim(of: file)
        let below = shim.below
        shim.remove(from: file)
        return below.pointee.xClose(file)
    }
}
