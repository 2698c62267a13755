/// The row of `pg_type` for a built-in type.
package struct PostgresTypeFacts: Sendable {
    package var oid: UInt32
    package var name: String
    package var sqlName: String
    package var length: Int16
    /// `typtype`: `b` for a base type, `p` for a pseudo-type, `r` for a range and `m` for a multirange.
    package var typeClass: Character
    package var category: Character
    package var isPreferred: Bool
    package var alignment: Character
    package var storage: Character
    package var collationOID: UInt32
    package var arrayOID: UInt32
    package var elementOID: UInt32
    /// The start of the names of the I/O functions: `int4` for `int4in` and `int4recv`, `array_` for `array_in`.
    package var functionPrefix: String

    /// Every built-in type, in the order of the oids.
    package static let all: [PostgresTypeFacts] = table.split(whereSeparator: { $0 == "\n" || $0 == ";" }).flatMap(parse).sorted {
        $0.oid < $1.oid
    }
    static let byOID: [UInt32: PostgresTypeFacts] = Dictionary(all.map { ($0.oid, $0) }) { first, _ in first }
    static let oids: [String: UInt32] = Dictionary(all.map { ($0.name, $0.oid) }) { first, _ in first }
    static let sqlNames: [String: UInt32] = Dictionary(all.map { ($0.sqlName, $0.oid) } + synonyms) { first, _ in first }
    private static let synonyms: [(String, UInt32)] = [("int", 23), ("decimal", 1700), ("float", 701), ("char", 1042)]

    /// Returns the type that an entry describes, and its array type.
    private static func parse(_ entry: Substring) -> [PostgresTypeFacts] {
        let fields = entry.split(separator: " ", maxSplits: 6).map(String.init)
        guard fields.count >= 6, let oid = UInt32(fields[0]), let array = UInt32(fields[2]), let length = Int16(fields[3]) else {
            return []
        }
        let flags = Array(fields[4])
        let type = PostgresTypeFacts(
            oid: oid, name: fields[1], sqlName: fields.count > 6 ? fields[6] : fields[1], length: length, typeClass: flags[0],
            category: flags[1], isPreferred: flags[2] == "t", alignment: flags[3], storage: flags[4],
            collationOID: oid == 19 ? 950 : [25, 194, 1042, 1043].contains(oid) ? 100 : 0, arrayOID: array,
            elementOID: oid == 22 ? 21 : oid == 30 ? 26 : 0, functionPrefix: fields[5])
        return array == 0 ? [type] : [type, type.arrayType]
    }

    var arrayType: PostgresTypeFacts {
        PostgresTypeFacts(
            oid: arrayOID, name: "_" + name, sqlName: sqlName + "[]", length: -1, typeClass: oid == 2249 ? "p" : "b",
            category: oid == 2249 ? "P" : "A", isPreferred: false, alignment: alignment == "d" ? "d" : "i", storage: "x",
            collationOID: collationOID, arrayOID: 0, elementOID: oid, functionPrefix: "array_")
    }

    /// oid, name, array oid, length, flags (class, category, preferred, alignment, storage), function prefix, and any other SQL name.
    private static let table = """
        16 bool 1000 1 bBtcp bool boolean;17 bytea 1001 -1 bUfix bytea;18 char 1002 1 bZfcp char "char";19 name 1003 64 bSfcp name
        20 int8 1016 8 bNfdp int8 bigint;21 int2 1005 2 bNfsp int2 smallint;22 int2vector 1006 -1 bAfip int2vector
        23 int4 1007 4 bNfip int4 integer;24 regproc 1008 4 bNfip regproc;25 text 1009 -1 bStix text;26 oid 1028 4 bNtip oid
        27 tid 1010 6 bUfsp tid;28 xid 1011 4 bUfip xid;29 cid 1012 4 bUfip cid;30 oidvector 1013 -1 bAfip oidvector
        32 pg_ddl_command 0 8 pPfdp pg_ddl_command_;114 json 199 -1 bUfix json_;142 xml 143 -1 bUfix xml_
        194 pg_node_tree 0 -1 bZfix pg_node_tree_;269 table_am_handler 0 4 pPfip table_am_handler_
        325 index_am_handler 0 4 pPfip index_am_handler_;600 point 1017 16 bGfdp point_;601 lseg 1018 32 bGfdp lseg_
        602 path 1019 -1 bGfdx path_;603 box 1020 32 bGfdp box_;604 polygon 1027 -1 bGfdx poly_;628 line 629 24 bGfdp line_
        650 cidr 651 -1 bIfim cidr_;700 float4 1021 4 bNfip float4 real;701 float8 1022 8 bNtdp float8 double precision
        705 unknown 0 -2 pXfcp unknown;718 circle 719 24 bGfdp circle_;774 macaddr8 775 8 bUfip macaddr8_;790 money 791 8 bNfdp cash_
        829 macaddr 1040 6 bUfip macaddr_;869 inet 1041 -1 bItim inet_;1033 aclitem 1034 12 bUfip aclitem
        1042 bpchar 1014 -1 bSfix bpchar character;1043 varchar 1015 -1 bSfix varchar character varying;1082 date 1182 4 bDfip date_
        1083 time 1183 8 bDfdp time_ time without time zone;1114 timestamp 1115 8 bDfdp timestamp_ timestamp without time zone
        1184 timestamptz 1185 8 bDtdp timestamptz_ timestamp with time zone;1186 interval 1187 16 bTtdp interval_
        1266 timetz 1270 12 bDfdp timetz_ time with time zone;1560 bit 1561 -1 bVfix bit_;1562 varbit 1563 -1 bVtix varbit_ bit varying
        1700 numeric 1231 -1 bNfim numeric_;1790 refcursor 2201 -1 bUfix text;2202 regprocedure 2207 4 bNfip regprocedure
        2203 regoper 2208 4 bNfip regoper;2204 regoperator 2209 4 bNfip regoperator;2205 regclass 2210 4 bNfip regclass
        2206 regtype 2211 4 bNfip regtype;2249 record 2287 -1 pPfdx record_;2275 cstring 1263 -2 pPfcp cstring_
        2276 any 0 4 pPfip any_ "any";2277 anyarray 0 -1 pPfdx anyarray_;2278 void 0 4 pPfip void_;2279 trigger 0 4 pPfip trigger_
        2280 language_handler 0 4 pPfip language_handler_;2281 internal 0 8 pPfdp internal_;2283 anyelement 0 4 pPfip anyelement_
        2776 anynonarray 0 4 pPfip anynonarray_;2950 uuid 2951 16 bUfcp uuid_;2970 txid_snapshot 2949 -1 bUfdx txid_snapshot_
        3115 fdw_handler 0 4 pPfip fdw_handler_;3220 pg_lsn 3221 8 bUfdp pg_lsn_;3310 tsm_handler 0 4 pPfip tsm_handler_
        3361 pg_ndistinct 0 -1 bZfix pg_ndistinct_;3402 pg_dependencies 0 -1 bZfix pg_dependencies_;3500 anyenum 0 4 pPfip anyenum_
        3614 tsvector 3643 -1 bUfix tsvector;3615 tsquery 3645 -1 bUfip tsquery;3642 gtsvector 3644 -1 bUfip gtsvector
        3734 regconfig 3735 4 bNfip regconfig;3769 regdictionary 3770 4 bNfip regdictionary;3802 jsonb 3807 -1 bUfix jsonb_
        3831 anyrange 0 -1 pPfdx anyrange_;3838 event_trigger 0 4 pPfip event_trigger_;3904 int4range 3905 -1 rRfix range_
        3906 numrange 3907 -1 rRfix range_;3908 tsrange 3909 -1 rRfdx range_;3910 tstzrange 3911 -1 rRfdx range_
        3912 daterange 3913 -1 rRfix range_;3926 int8range 3927 -1 rRfdx range_;4072 jsonpath 4073 -1 bUfix jsonpath_
        4089 regnamespace 4090 4 bNfip regnamespace;4096 regrole 4097 4 bNfip regrole;4191 regcollation 4192 4 bNfip regcollation
        4451 int4multirange 6150 -1 mRfix multirange_;4532 nummultirange 6151 -1 mRfix multirange_
        4533 tsmultirange 6152 -1 mRfdx multirange_;4534 tstzmultirange 6153 -1 mRfdx multirange_
        4535 datemultirange 6155 -1 mRfix multirange_;4536 int8multirange 6157 -1 mRfdx multirange_
        4537 anymultirange 0 -1 pPfdx anymultirange_;4538 anycompatiblemultirange 0 -1 pPfdx anycompatiblemultirange_
        4600 pg_brin_bloom_summary 0 -1 bZfix brin_bloom_summary_;4601 pg_brin_minmax_multi_summary 0 -1 bZfix brin_minmax_multi_summary_
        5017 pg_mcv_list 0 -1 bZfix pg_mcv_list_;5038 pg_snapshot 5039 -1 bUfdx pg_snapshot_;5069 xid8 271 8 bUfdp xid8
        5077 anycompatible 0 4 pPfip anycompatible_;5078 anycompatiblearray 0 -1 pPfdx anycompatiblearray_
        5079 anycompatiblenonarray 0 4 pPfip anycompatiblenonarray_;5080 anycompatiblerange 0 -1 pPfdx anycompatiblerange_
        """
}
