import PatinaServices
import PatinaStore

/// Tells users of `backup` and `restore` that service registrations are not in a backup. They stay with their host, because one backup
/// may seed any number of other hosts.
enum RegistrationNotes {
    /// Nil unless services are registered at this host.
    static func afterBackup(of database: String) -> String? {
        let file = RegistrationFile(database: database)
        guard file.hasRegistrations else { return nil }
        return "note: the backup does not contain the services that are registered at this host. They are in \(file.path): keep that "
            + "file in place during a restore, and back it up with this host's configuration"
    }

    /// Nil unless the restored database lists registered services and this host has no record of its own.
    static func afterRestore(of database: String) -> String? {
        let file = RegistrationFile(database: database)
        guard !file.exists, Backup.hasRows(in: database, of: RegistrationFile.registeredRows) else { return nil }
        return "note: a backup contains no service registrations, and \(file.path) does not exist. If services were registered at this "
            + "host, put that file back before you start the agent; otherwise the agent deregisters them"
    }
}
