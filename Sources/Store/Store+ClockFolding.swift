import PatinaCore

extension Store {
    /// Brings the clocks that local versions left in their logs into their tables
    /// (`docs/reference/storage-format.md`, "Unflushed clocks").
    /// Happens by itself now and then; maintenance may do it when there is nothing else to do.
    public func foldClocks() throws(StoreError) {
        try checkUsable()
        guard replica.overlay.last > replica.overlay.folded else { return }
        try write { () throws(StoreError) in
            context.setCapturing(false)
            try clocks.fold()
            context.setCapturing(true)
        }
    }

    /// One step of a pass that does the same, of so many rows; see `ClockTables.foldStep`. Returns false when the pass has ended.
    func foldClocks(rows: Int) throws(StoreError) -> Bool {
        try checkUsable()
        guard replica.overlay.last > replica.overlay.folded else { return false }
        return try write { () throws(StoreError) in
            context.setCapturing(false)
            let hasMore = try clocks.foldStep(rows)
            context.setCapturing(true)
            return hasMore
        }
    }

    /// A database that was restored under another identity: the logs of the one that wrote them are folded once and for all.
    func foldClocksOfFormerIdentity() throws(StoreError) {
        guard Int(replica.overlay.folded >> Int64(Bookkeeping.versionBits)) != replica.ownSite else { return }
        let start = Bookkeeping.versionID(replica.ownSite, ledger.head(of: actor))
        try write { () throws(StoreError) in
            context.setCapturing(false)
            try clocks.fold()
            try Bookkeeping.writeMeta(connection, "folded", start)
            replica.overlay.restart(at: start)
            context.setCapturing(true)
        }
    }
}
