package import Columns
package import Expressions

extension AggregateStep {
    /// The types of the partial phase's output: the keys followed by the columns of the states.
    package var partialTypes: [SQLType] { self.keys.map(\.type) + self.layout.types }

    /// The positions of the keys that are intervals.
    ///
    /// Equal intervals, such as 1 day and 24 hours, differ in their stored form, so they are grouped by their length.
    package var intervalKeys: [Int] { self.keys.indices.filter { self.keys[$0].type == .interval } }

    /// The layout of the aggregate states.
    ///
    /// It includes an extra `any_value` state for each interval key, to preserve the key's original representation.
    package var layout: AggregateLayout {
        let forms = self.intervalKeys.map { AggregateCall("any_value", [self.keys[$0]], type: .interval) }
        return AggregateLayout(self.calls + forms)
    }
}
