package import Columns
internal import Expressions

extension AggregateStep {
    /// The types of the partial phase's output: the keys followed by the columns of the states.
    package var partialTypes: [SQLType] { self.keys.map(\.type) + AggregateLayout(self.calls).types }
}
