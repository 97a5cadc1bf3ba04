internal import ClusterCore
package import ClusterService
internal import CoreTypes
internal import JobsCore

extension JobsClient {
    /// The timeout for the managers' reports, which is short because the node list must also work during faults.
    private static let fitnessMilliseconds: Int64 = 200

    /// The maximum number of nodes that a node without a replica of the catalog asks.
    private static let managersLimit = 16

    /// Moves the workers off a node, or allows them there again.
    package func drain(_ number: UInt32, _ isDrained: Bool) async throws(ClusterError) {
        guard try await self.supports(JobCatalog.drainVersion) else {
            throw .refused("cannot drain a node until all nodes run this version of Weir")
        }
        try await self.node.makeGroup(JobCatalog.group, of: .jobs)
        _ = try await self.node.call(
            .command(JobCommand.drain(node: number, isDrained).encoded),
            group: JobCatalog.group
        )
    }

    /// Returns the status of the cluster, in which the drained and the avoided nodes are marked.
    package func nodeStatus() async -> NodeStatus {
        let voters = await self.node.view(of: JobCatalog.group)?.voters
        let managers = await self.node.members.filter {
            $0.isPresent && voters?.contains($0.id) ?? $0.roles.contains(.voter)
        }
        let targets = managers.prefix(Self.managersLimit).map(\.id)
        let replies = await self.node.ask(.fitness, of: targets, milliseconds: Self.fitnessMilliseconds)
        let reports = targets.compactMap { replies[$0]?.value(as: FitnessReport.self) }
        let drained = reports.first(where: \.isLeader)?.drained ?? Set(reports.flatMap(\.drained))
        var status = await self.node.status
        for (index, node) in status.nodes.enumerated() {
            let problems = Set(reports.flatMap { $0.problems[node.id] ?? [] })
            status.nodes[index].drained = drained.contains(node.id) ? true : nil
            status.nodes[index].avoided = problems.isEmpty ? nil : problems.sorted()
        }
        return status
    }
}
