import PatinaHost

/// What a node knows of its present and former members at one moment.
package struct HostDirectory: Sendable {
    let hosts: [HostReport]
    var register: HostRegister

    package init(hosts: [HostReport], register: HostRegister) { (self.hosts, self.register) = (hosts, register) }
}
