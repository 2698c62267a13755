import CSQLite
import PatinaCore

extension Store {
    /// Begins to note what the open transaction changes, in the tables that are followed at this moment.
    func beginRecording(_ recorder: ChangeRecorder) throws(StoreError) {
        // After a look at what others wrote, the schema may be another one too.
        guard recorder.begin() || hasNewSchema else { return }
        let revision = recorder.feed.beginWriting()
        var followed: [ChangeRecorder.Followed] = []
        recorder.keepsHistory = history.floor != nil
        // A history has every table, those to come included.
        let names = Set(recorder.feed.tables).union(recorder.keepsHistory ? catalog.tables.map(\.name) : [])
        for name in names.sorted() where name != PauseSwitches.table {
            guard let shape = try connection.shape(of: name) else { continue }
            followed.append(try following(shape))
        }
        recorder.follow(followed, revision: revision)
    }

    private func following(_ shape: TableShape) throws(StoreError) -> ChangeRecorder.Followed {
        let numbering = try HookNumbering(shape)
        let columns = shape.columns.filter { $0.kind == .ordinary }
        let known = catalog.table(named: shape.name)
        let defaults = DefaultValues()
        let values = try columns.map { column throws(StoreError) in
            if let known, let number = known.columnNumbers[column.name] { return known.columns[number].shortRecordValue }
            return try defaults.shortRecordValue(of: column, in: shape)
        }
        let key = shape.keyColumns.map { column in columns.firstIndex { $0.number == column.number } ?? 0 }
        return ChangeRecorder.Followed(
            table: CommittedChanges.Table(name: shape.name, columns: columns.map(\.name), key: key),
            columns: zip(columns, values).map { column, value in
                CaptureColumn(hook: numbering.indexes(of: column), affinity: shape.affinity(of: column), hasDefault: value != .null)
            },
            shortRecordValues: values)
    }

    /// Commits, and tells the feed what the commit changed.
    func commitTold() throws(StoreError) {
        guard let recorder = context.recorder else { return try connection.commit() }
        let before = history
        recorder.feed.willCommit()
        do throws(StoreError) {
            if history.floor != nil {
                let kept = recorder.kept()
                try history.append(kept, limit: options.historyBytes, now: options.wallClock() / 1_000_000_000, connection)
            }
            try connection.commit()
        } catch {
            history = before
            recorder.feed.didCommit(nil)
            throw error
        }
        recorder.feed.didCommit(recorder.take(changesSchema: hasNewSchema))
    }
}
