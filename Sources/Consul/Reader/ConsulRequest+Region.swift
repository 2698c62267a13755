import PatinaServices

extension ConsulRequest {
    /// Restricts a list of hosts, instances or checks to the region that `?dc=` names, if it names one.
    func scoped(to route: ConsulRoute, in catalogue: ServiceCatalogue, datacenter: String) throws(Refusal) -> ConsulRequest {
        guard let name = query["dc"]?.lowercased(), name != datacenter.lowercased(), catalogue.hasRegion(name) else { return self }
        switch route {
        case .service(let service), .health(let service): if catalogue.service(service)?.lacksRegions == true { throw .noLeader }
        case .services, .nodes, .checks, .nodeChecks, .state: break
        default: return self
        }
        var request = self
        request.region = name
        return request
    }
}
