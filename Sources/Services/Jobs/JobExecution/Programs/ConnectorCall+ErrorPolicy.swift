internal import CoreTypes
package import FluentSyntax
package import JobPlan

extension ConnectorCall {
    /// Returns the call of a sink with the job's `:on-error 'skip`, if the sink declares that option and does not set it.
    package func following(_ policy: ErrorPolicy) -> ConnectorCall {
        guard policy == .skip, self.traits.contains(.refusesRecords),
            !self.options.contains(where: { $0.name == "on-error" })
        else { return self }
        let options = self.options + [ConnectorOption(name: "on-error", value: .symbol("skip"))]
        return ConnectorCall(name: self.name, arguments: self.arguments, options: options, range: self.range)
    }
}

extension CallTraits {
    /// The sink's system can refuse single records, to which the sink applies its option `:on-error`.
    package static let refusesRecords = CallTraits(rawValue: 1 << 16)
}
