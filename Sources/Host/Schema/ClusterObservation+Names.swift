import PatinaProtocol
import PatinaStore

extension ClusterObservation {
    /// Gives the tables of a shared schema their current names. Changes name a table by its ID, and the configuration
    /// may use a former name.
    package mutating func useNames(of schema: DeclaredSchema) {
        let names = Dictionary(schema.tables.map { (folded($0.id), $0.name) }) { first, _ in first }
        var renamed = SortedDictionary<WriteProfile.Stream, WriteProfile.Totals>()
        for (stream, totals) in writes.streams {
            var stream = stream
            stream.table = names[folded(stream.table)] ?? stream.table
            renamed.update(stream, initial: WriteProfile.Totals()) { $0.add(totals) }
        }
        writes.streams = renamed
        let configured = latestWriteWins
        latestWriteWins += schema.visibleTables.filter { configured.contains(where: $0.wasConfigured) }.map(\.name)
    }
}
