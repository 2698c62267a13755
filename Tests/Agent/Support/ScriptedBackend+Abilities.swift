// The imports are not `@testable`, which would require public witnesses for requirements that name package types.

import PatinaAccess
import PatinaAgent
import PatinaProtocol
import PatinaRuntime
import PatinaStore
import PatinaTrust
import TestSupport

/// Sessions, the shared schema, surveys and enrollment need a real node, against which they are tested.
extension ScriptedBackend: SessionSQLProvider, SchemaAccess, SurveyAccess, EnrollmentNode {
    package func prepareSessions() async throws(StoreError) { throw .closed }
    package func sessionSQL(for principal: Principal) -> any SessionSQLAccess { preconditionFailure("sessions were not prepared") }

    package var isSchemaShared: Bool { false }
    package func schemaState() async throws(StoreError) -> SchemaState { throw .closed }
    package func revertSchemaChange(_ id: String, acceptsGaps: Bool) async throws(StoreError) -> TransactionOutcome { throw .closed }
    package func unseenWrites(after number: Int64) async throws(StoreError) -> [UnseenWrite] { throw .closed }
    package func dismissUnseenWrites(of changeID: String) async throws(StoreError) -> TransactionOutcome { throw .closed }

    package func beginSurvey(window: Duration) async throws(StoreError) -> UInt64 { throw .closed }
    package func fetchSurvey(_ id: UInt64) async throws(StoreError) -> SurveyProgress { throw .closed }

    package var revocations: RevocationList { RevocationList() }
    package func apply(_ managed: ManagedCredentials) throws(QUICError) {}
    package func serveEnrollment(_ handler: EnrollmentHandler?) async {}
    package func noteRefusal(by member: ActorID, from address: Address, key: PublicKeyID) async {}
    package func enroll(_ request: [UInt8], at address: Address, timeout: Duration) async throws(EnrollmentError) -> EnrollmentResponse {
        throw .unsupported
    }
}
