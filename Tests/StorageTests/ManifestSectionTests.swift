import JobsCore
import Testing

@testable import Storage

@Suite struct ManifestSectionTests {
    private var manifest = CheckpointManifest(number: 1, job: "j", parallelism: 1, createdAt: 0, watermark: 0)

    @Test(arguments: [false, true])
    mutating func `both encodings restore every fact`(usesSections: Bool) throws {
        self.manifest.usesSections = usesSections
        self.manifest.stageWatermarks = ["a<b": 4]
        self.manifest.counts = ["source:a": ["late": 2]]
        self.manifest.ledgerLines = ["(batch)run\tkey"]
        self.manifest.sinkLayouts = ["the columns": ["b\tc", "", "a"]]
        self.manifest.viewInput.coveredAt = 5
        self.manifest.hasDiscardedState = true
        self.manifest.hasForgottenSplits = true
        self.manifest.warnings = [HealthWarning(.input, .warning, "a file was\ntruncated")]
        self.manifest.recordCheck = (.max, true)
        self.manifest[endsOf: "topic t"] = [7, 0, 3]

        var parsed = try CheckpointManifest(parsing: Array(self.manifest.text.utf8))
        parsed.takeCounts(self.manifest.storedCounts)

        #expect(parsed == self.manifest)
        #expect(parsed.text.contains("\nsection ") == usesSections)
    }

    @Test mutating func `an unknown ignorable section is preserved`() throws {
        self.manifest[ManifestSection(name: "later", version: 1, need: .ignorable)] = [["a b"], []]

        #expect(try CheckpointManifest(parsing: Array(self.manifest.text.utf8)) == self.manifest)
    }

    @Test mutating func `a later version of a required section is refused`() {
        self.manifest[ManifestSection(name: "ledger", version: 2, need: .required)] = [["a"]]
        let bytes = Array(self.manifest.text.utf8)

        let error = #expect(throws: ManifestError.self) { try CheckpointManifest(parsing: bytes) }

        #expect(error?.isUnsupported == true)
        #expect(error?.reason.contains("version 2 of the section 'ledger'") == true)
    }
}
