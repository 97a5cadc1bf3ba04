package import ConnectorKit

extension TypeInference {
    /// The name of the parameter that carries the type inference results.
    ///
    /// No program can use this name, so workers of the previous release ignore it.
    private static var parameterName: String { "\u{0}column-evidence" }

    /// Adds the type inference results to the job description that is sent to the workers.
    package func share(in description: inout JobDescription) {
        guard let bytes = self.evidence else { return }
        description.parameters[Self.parameterName] = String(String.UnicodeScalarView(bytes.map { Unicode.Scalar($0) }))
    }

    /// Uses the coordinator's type inference results instead of scanning the files, since this process may see only
    /// some of them.
    package func adoptEvidence(of description: JobDescription) {
        let text = description.parameters[Self.parameterName]
        self.adopt(text?.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) })
    }
}
