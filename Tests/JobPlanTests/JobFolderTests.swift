import FluentSyntax
import Foundation
import Testing

@testable import JobPlan

/// Tests that the jobs in the repository get the intended plans.
struct JobFolderTests {
    private static func plan(_ folder: String) throws -> PlannedJob {
        let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent()
        let file = root.appending(path: "jobs/\(folder)/job.fl")
        let job = try JobText(try String(contentsOf: file, encoding: .utf8))
        return PlannedJob(try job.definition(), options: PlanOptions(parallelism: 2, parameters: [:]))
    }

    @Test(arguments: ["word-count", "word-count-normalised"])
    func `word count elides lines and shuffles partial sums`(folder: String) throws {
        let plan = try Self.plan(folder)

        #expect(plan.optimised.rewrite(.lineElision)?.isApplied == true)
        #expect(plan.aggregateTexts == ["sum"])
        #expect(plan.optimised.isShippingPartialStates)
    }

    @Test func `json-events decodes two fields and ships three states`() throws {
        let plan = try Self.plan("json-events")

        #expect(plan.optimised.decode?.fields?.map(\.name) == ["user_id", "amount"])
        #expect(plan.aggregateTexts == ["count", "sum", "mean"])
    }

    @Test func `distributed-grep inlines its parameter and has one stage`() throws {
        let plan = try Self.plan("distributed-grep")

        #expect(plan.mapText?.contains(#"(contains? (lower line) "error")"#) == true)
        #expect(plan.graph.stages.count == 1)
    }

    @Test(arguments: ["access-log", "inverted-index", "join", "secondary-sort"])
    func `a reduce that inspects its values receives all of them`(folder: String) throws {
        let plan = try Self.plan(folder)

        #expect(plan.optimised.rewrite(.aggregates)?.isApplied == false)
        #expect(plan.optimised.combine == nil)
    }
}
