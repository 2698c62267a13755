import PatinaAccess
import PatinaProtocol
import PatinaStore

/// The two callback methods of `SQLAccess`, built on the async ones, so that a scripted backend needs to implement only those.
extension ScriptedBackend {
    public func transact(
        _ statements: [Statement], key: RequestKey?, timeout: Duration?,
        answer: @escaping @Sendable (Result<TransactionOutcome, StoreError>) -> Void
    ) -> @Sendable () -> Void {
        let task = Task {
            do throws(StoreError) {
                answer(.success(try await transact(statements, timeout: timeout)))
            } catch {
                answer(.failure(error))
            }
        }
        return { task.cancel() }
    }

    public func query(_ statement: Statement, timeout: Duration?, into sink: any RowSink) -> @Sendable () -> Void {
        let task = Task {
            do throws(StoreError) {
                let rows = try await query(statement, timeout: timeout)
                sink.open(columns: rows.columns)
                while let batch = try await rows.next() {
                    for row in batch { _ = append(row, to: sink) }
                    let state = await withCheckedContinuation { continuation in
                        switch sink.flush(resume: { continuation.resume(returning: RowSinkState.ready) }) {
                        case .full: break
                        case let state: continuation.resume(returning: state)
                        }
                    }
                    if case .gone = state { throw .interrupted }
                }
                sink.close(nil)
            } catch {
                sink.close(error)
            }
        }
        return { task.cancel() }
    }

    /// Shows a row to a sink as a cursor would.
    private func append(_ row: [Value], to sink: any RowSink) -> Bool {
        // Each cell's bytes have to stay where they are until the sink has seen all of them.
        var cells: [Cell] = []
        func add(_ rest: ArraySlice<Value>) -> Bool {
            guard let value = rest.first else { return cells.withUnsafeBufferPointer { sink.append($0) } }
            switch value {
            case .null: cells.append(.null)
            case .integer(let number): cells.append(.integer(number))
            case .real(let number): cells.append(.real(number))
            case .text(let bytes):
                return bytes.withUnsafeBytes { pointer in
                    cells.append(.text(pointer))
                    return add(rest.dropFirst())
                }
            case .blob(let bytes):
                return bytes.withUnsafeBytes { pointer in
                    cells.append(.blob(pointer))
                    return add(rest.dropFirst())
                }
            }
            return add(rest.dropFirst())
        }
        return add(row[...])
    }
}
