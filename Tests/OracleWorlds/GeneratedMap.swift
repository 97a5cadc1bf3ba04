package import FluentSyntax

/// A job generated from a seed, with the files that it reads.
package struct GeneratedMap: Sendable {
    /// A file as a source delivers it: blocks of whole lines; only the last may end without a newline.
    package struct File: Sendable {
        package let blocks: [[UInt8]]

        package init(blocks: [[UInt8]]) {
            self.blocks = blocks
        }
    }

    package let seed: UInt64
    package let text: String
    package let files: [File]

    /// The number of subtasks.
    ///
    /// File `i` is read by subtask `i % parallelism`.
    package let parallelism: Int

    package init(seed: UInt64, text: String, files: [File], parallelism: Int) {
        self.seed = seed
        self.text = text
        self.files = files
        self.parallelism = parallelism
    }

    package var source: SourceFile { SourceFile(name: "generated-\(self.seed).fl", text: self.text) }

    /// Returns a copy with a different program text or different files.
    package func replacing(text: String? = nil, files: [File]? = nil) -> GeneratedMap {
        GeneratedMap(
            seed: self.seed,
            text: text ?? self.text,
            files: files ?? self.files,
            parallelism: self.parallelism
        )
    }

    /// Returns the name of file `index` in record locations.
    static func name(ofFile index: Int) -> String { "file-\(index)" }

    /// Returns the files that a subtask reads, in order.
    func files(ofSubtask subtask: Int) -> [(index: Int, file: File)] {
        self.files.enumerated().filter { $0.offset % self.parallelism == subtask }
            .map { (index: $0.offset, file: $0.element) }
    }
}
