internal import Columns
internal import Expressions
internal import QueryPlan
internal import StreamQuery

/// The stages that keep their rows in the sorted runs of a materialized view.
extension Lowering {
    func lifespan(_ node: Node, _ method: LifespanMethod, needed: Set<Int>) -> Flow {
        var flow = self.flow(node.input, needed: needed.union(method.value.columnIDs))
        let column = self.project(&flow, values: [method.value], keeping: needed)[0]
        var step = LifespanStep(column: column, comparison: method.comparison, bound: method.bound.withClockAsColumn)
        step.addsFlag = method.flag != nil
        let label: String =
            method.flag.map { "update \(self.analyser.text([$0.written])) as time passes" }
            ?? "keep the rows while \(self.analyser.text([method.condition]))"
        var outline = Outline("lifespan", .lifespan(step), label: label)
        outline.keys = [method.value]
        outline.shape = "rows \(self.describe(flow, keys: [column])) while \(self.lineage.exact(method.condition))"
        if step.addsFlag { outline.shape += ", as a flag" }
        return self.addStage(outline, [(flow, [])], layout: flow.layout + (method.flag.map { [$0.column] } ?? []), node)
    }

    /// Completes the stage that turns the checkpoints of a materialized view into changes.
    func subtract(_ source: StreamQuery.Source, index: Int, in stage: inout StreamQuery.Stage) {
        var edge = StreamQuery.Edge(from: .source(index))
        edge.routing = .hash([])
        (stage.operation, stage.edges) = (.differences(source: index), [edge])
        (stage.inputTypes, stage.types) = ([[.bigint]], source.fields.map { source.table.fields[$0].type })
        stage.label = "subtract the previous checkpoint of \(source.table.streaming.name)"
        let columns = source.fields.map { source.table.fields[$0] }.map { "\($0.name) \($0.type.storage.rawValue)" }
        stage.shape = "the last rows of \(source.name): " + columns.sorted().joined(separator: ", ")
    }
}
