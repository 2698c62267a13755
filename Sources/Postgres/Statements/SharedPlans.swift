import PatinaCore
import PatinaPostgresSQL
import PatinaPostgresTypes

/// A session's plans for statements that differ only in their literals. They are valid for one schema revision and state of the settings.
final class SharedPlans {
    private enum Entry {
        /// Sharing costs a second translation, so it begins with the second statement.
        case seenOnce
        case unshareable
        indirect case shared(SharedTranslation, StatementPlan)
    }

    /// The statements of one `QueryShape`.
    private struct Family {
        /// The indices of the literals that may shape the plan.
        let kept: [Int]
        var entries: [Key: Entry] = [:]

        func key(of shape: QueryShape) -> Key { Key(bytes: kept.flatMap { shape.literals[$0].text + [0] }) }
    }

    /// An array would hash its bytes one at a time.
    private struct Key: Hashable {
        let bytes: [UInt8]

        func hash(into hasher: inout Hasher) { bytes.withUnsafeBytes { hasher.combine(bytes: $0) } }
    }

    private var families: [Key: Family] = [:]
    private var bytes = 0

    /// A statement that needs neither parsing nor translating. If its plan becomes outdated, it is planned again from `text`.
    func statement(_ text: String, _ shape: QueryShape, declaredTypes: [PostgresType]?, _ context: FunctionContext) -> ClientStatement? {
        guard let family = families[Key(bytes: shape.key)],
            case .shared(let translation, let model)? = family.entries[family.key(of: shape)],
            let values = translation.values(for: shape, context)
        else { return nil }
        let statement = ClientStatement(.text(text), declaredTypes: declaredTypes)
        let plan = StatementPlan(
            translation.statement, context: context, revision: model.revision, settingsEpoch: model.settingsEpoch, sharing: model)
        (plan.literals, plan.migrations, plan.source) = (values, model.migrations, statement.body)
        statement.plan = plan
        return statement
    }

    /// Notes a statement that was translated on its own.
    func learn(_ node: ParseNode, _ shape: QueryShape, from plan: StatementPlan, _ translator: Translator) {
        let query = ParameterizedQuery(node, shape)
        let replaced = Set(query.literalIndices)
        guard !replaced.isEmpty else { return }
        if bytes > PostgresLimits.sharedPlansBytes { (families, bytes) = ([:], 0) }
        let (name, family) = (Key(bytes: shape.key), Family(kept: shape.literals.indices.filter { !replaced.contains($0) }))
        if families[name] == nil {
            families[name] = family
            bytes += 256 + shape.key.capacity + 8 * family.kept.count
        }
        guard families[name]?.kept == family.kept else { return }
        let key = family.key(of: shape)
        switch families[name]?.entries[key] {
        case nil:
            families[name]?.entries[key] = .seenOnce
            bytes += 128 + key.bytes.count
        case .seenOnce?:
            families[name]?.entries[key] = .unshareable
            guard let translation = SharedTranslation(query, translator) else { return }
            let model = StatementPlan(
                translation.statement, context: translator.context, revision: plan.revision, settingsEpoch: plan.settingsEpoch)
            guard model.columns == plan.columns, model.memoryBytes <= PostgresLimits.sharedPlansBytes else { return }
            model.migrations = plan.migrations
            families[name]?.entries[key] = .shared(translation, model)
            bytes += model.memoryBytes + translation.statement.constantGrowth + 400 * replaced.count
        case .unshareable?, .shared?: break
        }
    }
}
