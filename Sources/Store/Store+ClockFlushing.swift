import PatinaCore

/// Flushes row clocks from the `ClockOverlay` to the clock tables.
extension Store {
    /// Flushes the clocks of recent local versions to the clock tables (`Sources/Store/storage-format.md`). This also happens
    /// automatically, but maintenance can do it while the writer is idle.
    public func foldClocks() throws(StoreError) {
        try checkUsable()
        guard replica.overlay.last > replica.overlay.flushed else { return }
        try write { () throws(StoreError) in
            context.setCapturing(false)
            try clocks.flushOverlay()
            context.setCapturing(true)
        }
    }

    /// Flushes the clocks of up to `rows` rows; see `ClockTables.flushStep`. Returns false when the pass has ended.
    func flushClocks(rows: Int) throws(StoreError) -> Bool {
        try checkUsable()
        guard replica.overlay.last > replica.overlay.flushed else { return false }
        return try write { () throws(StoreError) in
            context.setCapturing(false)
            let hasMore = try clocks.flushStep(rows)
            context.setCapturing(true)
            return hasMore
        }
    }

    /// After a restore under another identity, flushes the clocks that the previous identity left unflushed.
    func flushClocksOfFormerIdentity() throws(StoreError) {
        guard Int(replica.overlay.flushed >> Int64(Bookkeeping.versionBits)) != replica.ownSite else { return }
        let start = Bookkeeping.versionID(replica.ownSite, ledger.head(of: actor))
        try write { () throws(StoreError) in
            context.setCapturing(false)
            try clocks.flushOverlay()
            try Bookkeeping.writeMeta(connection, "folded", start)
            replica.overlay.restart(at: start)
            context.setCapturing(true)
        }
    }
}
