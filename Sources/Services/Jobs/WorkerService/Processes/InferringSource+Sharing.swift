internal import Engine

extension InferringSource {
    /// The name of the parameter that carries the evidence.
    ///
    /// No program can use this name, so workers of the previous release ignore it.
    private static let parameterName = "\u{0}column-evidence"

    /// Adds the evidence to the job description that is sent to the workers.
    package func share(in description: inout JobDescription) {
        guard let bytes = self.evidence?.bytes else { return }
        description.parameters[Self.parameterName] = String(String.UnicodeScalarView(bytes.map { Unicode.Scalar($0) }))
    }

    /// Takes the evidence from the coordinator instead of reading the files, which this process may see only in part.
    package func adoptEvidence(of description: JobDescription) {
        let text = description.parameters[Self.parameterName]
        let bytes = text?.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }
        self.adopt(bytes.flatMap { TableEvidence(bytes: $0) })
    }
}
