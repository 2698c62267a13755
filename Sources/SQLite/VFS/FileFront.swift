import CSQLite

/// Stands in front of some methods of one database file that is open, with a state of its own. The file stays what its VFS has made, and
/// all other methods are called as before.
@usableFromInline package struct FileFront<State> {
    /// The file's methods from now on, then a `Rest`.
    @usableFromInline let memory: UnsafeMutableRawPointer

    @usableFromInline struct Rest {
        @usableFromInline let below: UnsafePointer<sqlite3_io_methods>
        @usableFromInline var state: State
    }

    @inlinable var rest: UnsafeMutablePointer<Rest> {
        (memory + MemoryLayout<sqlite3_io_methods>.stride).assumingMemoryBound(to: Rest.self)
    }

    /// The methods that the file had.
    @inlinable package var below: UnsafePointer<sqlite3_io_methods> { rest.pointee.below }

    @inlinable package var state: State {
        get { rest.pointee.state }
        nonmutating _modify { yield &rest.pointee.state }
    }

    /// - Parameter change: replaces methods. One of them must be `xClose`, by one that calls `close`, unless it is removed before.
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

    /// The one that stands before the file.
    @inlinable package init(of file: UnsafeMutablePointer<sqlite3_file>?) {
        guard let methods = file?.pointee.pMethods else { preconditionFailure("SQLite names a file that is open") }
        memory = UnsafeMutableRawPointer(mutating: methods)
    }

    /// Gives the file its methods back. This front must not be used afterwards.
    package func remove(from file: UnsafeMutablePointer<sqlite3_file>?) {
        file?.pointee.pMethods = below
        rest.deinitialize(count: 1)
        memory.deallocate()
    }

    package static func close(_ file: UnsafeMutablePointer<sqlite3_file>?) -> Int32 {
        let front = FileFront(of: file)
        let below = front.below
        front.remove(from: file)
        return below.pointee.xClose(file)
    }
}
