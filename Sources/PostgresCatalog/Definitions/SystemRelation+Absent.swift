extension SystemRelation {
    /// Whether PostgreSQL has this system relation and the port does not.
    static func isAbsent(_ name: String, schema: String) -> Bool {
        schema == (name.hasPrefix("pg_") ? "pg_catalog" : "information_schema") && absent.contains(name[...])
    }

    private static let absent: Set<Substring> = Set(
        """
        administrable_role_authorizations check_constraint_routine_usage collation_character_set_applicability column_column_usage \
        column_domain_usage column_options column_udt_usage data_type_privileges domain_constraints domain_udt_usage element_types \
        foreign_data_wrapper_options foreign_data_wrappers foreign_server_options foreign_servers foreign_table_options pg_aggregate \
        pg_backend_memory_contexts pg_config pg_cursors pg_file_settings pg_hba_file_rules pg_ident_file_mappings pg_parameter_acl \
        pg_prepared_statements pg_replication_origin pg_replication_origin_status pg_shmem_allocations pg_stat_progress_analyze \
        pg_stat_progress_basebackup pg_stat_progress_cluster pg_stat_progress_copy pg_stat_progress_create_index \
        pg_stat_recovery_prefetch pg_stat_replication_slots pg_stat_slru pg_stat_subscription_stats pg_stat_sys_indexes \
        pg_stat_sys_tables pg_stat_wal pg_stat_xact_all_tables pg_stat_xact_sys_tables pg_stat_xact_user_functions \
        pg_stat_xact_user_tables pg_statio_all_sequences pg_statio_sys_indexes pg_statio_sys_sequences pg_statio_sys_tables \
        pg_statio_user_sequences pg_statistic pg_statistic_ext_data pg_stats_ext pg_stats_ext_exprs role_column_grants \
        role_routine_grants role_udt_grants role_usage_grants routine_column_usage routine_privileges routine_routine_usage \
        routine_sequence_usage routine_table_usage sql_features sql_implementation_info sql_parts sql_sizing transforms \
        triggered_update_columns udt_privileges usage_privileges user_mapping_options user_mappings view_routine_usage
        """.split(separator: " "))
}
