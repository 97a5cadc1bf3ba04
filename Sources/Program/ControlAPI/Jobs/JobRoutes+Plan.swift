import APIClient
import Foundation
import HTTPTypes
import Hummingbird
import JobManagement
import JobsCore
import NodeRuntime

extension JobRoutes {
    /// Describes what a submission with `replace` would do, without changing anything.
    func plan(_ request: Request, _ context: ControlContext) async throws -> Response {
        let client = await context.presence()
        let candidate = try await self.candidate(in: request, context) {
            try await self.reviews.evaluate($0, for: client)
        }
        var (program, plan) = (candidate.program, PlanDocument())
        program.replacesRunning = true
        plan.remarks = candidate.review.warnings
        var predecessor: UInt64?
        do {
            let deployment = try await self.deployment(of: program, candidate.review)
            predecessor = deployment.predecessor == 0 ? nil : deployment.predecessor
            plan.remarks += deployment.remarks
        } catch let refusal as ReplacementRefusal {
            (predecessor, plan.refusal) = (refusal.job, refusal.problem.detail)
        }
        var old: JobCatalog.Job?
        if let predecessor { old = try await self.job(predecessor) }
        plan.replaces = predecessor.map(JobName.text)
        plan.changes = try await self.reviews.changes(replacing: old, with: program).map {
            PlanDocument.Change(name: $0.name, kind: $0.kind, outcome: $0.outcome, reason: $0.reason)
        }
        return Self.response(String(decoding: try JSONEncoder().encode(plan), as: UTF8.self))
    }
}
