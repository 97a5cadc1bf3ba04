import ConnectorKit
import Testing

@testable import FilesConnector

@Suite struct FolderFieldsTests {
    @Test(arguments: [
        ("/data/day=2024-03-05/country=de/part.csv", ["day": "2024-03-05", "country": "de"]),
        ("in/day=1/day=2/x.json", ["day": "2"]),
        ("in/name=a%2Fb%20c=d/x.json", ["name": "a/b c=d"]),
        ("in/share=100%/x.json", ["share": "100%"]),
        ("in/day=__HIVE_DEFAULT_PARTITION__/x.json", [:]),
        ("in/=5/none/day=5.json", [:]),
        ("in/day=/x.json", ["day": ""]),
    ])
    func `folders named field=value supply fields`(path: String, fields: [String: String]) {
        let found = FolderFields.place(of: path).fields

        #expect(Dictionary(uniqueKeysWithValues: found.map { ($0.name, $0.value) }) == fields)
    }
}
