#ifndef PATINA_CSQLITE_H
#define PATINA_CSQLITE_H

// The preupdate hook is declared only under this macro; Debian's library is built with it.
#ifndef SQLITE_ENABLE_PREUPDATE_HOOK
#define SQLITE_ENABLE_PREUPDATE_HOOK 1
#endif
#include <sqlite3.h>
#include <stdlib.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif
#ifdef __linux__
#include <linux/magic.h>
#include <sys/vfs.h>
#endif

// Swift cannot call variadic C functions; these are the few that Patina needs.

static inline int patina_sqlite3_config_singlethread(void) { return sqlite3_config(SQLITE_CONFIG_SINGLETHREAD); }
static inline int patina_sqlite3_config_multithread(void) { return sqlite3_config(SQLITE_CONFIG_MULTITHREAD); }
static inline int patina_sqlite3_config_memstatus(int enabled) { return sqlite3_config(SQLITE_CONFIG_MEMSTATUS, enabled); }
static inline int patina_sqlite3_config_malloc(const sqlite3_mem_methods *methods) {
    return sqlite3_config(SQLITE_CONFIG_MALLOC, methods);
}
static inline int patina_sqlite3_config_getpcache2(sqlite3_pcache_methods2 *methods) {
    return sqlite3_config(SQLITE_CONFIG_GETPCACHE2, methods);
}
static inline int patina_sqlite3_config_pcache2(const sqlite3_pcache_methods2 *methods) {
    return sqlite3_config(SQLITE_CONFIG_PCACHE2, methods);
}
static inline int patina_sqlite3_db_config_lookaside(sqlite3 *db, int size, int count) {
    return sqlite3_db_config(db, SQLITE_DBCONFIG_LOOKASIDE, (void *)0, size, count);
}
static inline int patina_sqlite3_db_config_flag(sqlite3 *db, int option, int value) {
    int result = 0;
    return sqlite3_db_config(db, option, value, &result);
}
static inline void patina_sqlite3_disable_optimizations(sqlite3 *db, unsigned mask) {
    sqlite3_test_control(SQLITE_TESTCTRL_OPTIMIZATIONS, db, mask);
}
// SQLITE_TRANSIENT is a function pointer cast that Swift does not import.
static inline sqlite3_destructor_type patina_sqlite3_transient(void) { return SQLITE_TRANSIENT; }

// Declared under a macro of GNU's that Swift does not set. Takes the sum of both lengths, not their product.
extern void *memmem(const void *text, size_t length, const void *part, size_t part_length);

// How SQLite 3.38 to 3.53 describe a function of their own. The interface has no way to call one that a program has redefined.
typedef struct patina_sqlite3_function {
    signed char count;
    unsigned flags;
    void *user_data;
    void *next;
    void (*call)(sqlite3_context *, int, sqlite3_value **);
    void (*finish)(sqlite3_context *);
    void (*value)(sqlite3_context *);
    void (*inverse)(sqlite3_context *, int, sqlite3_value **);
    const char *name;
} patina_sqlite3_function;

// No part of the interface either. Debian's library shows it; with others it is null.
extern patina_sqlite3_function *sqlite3FindFunction(sqlite3 *, const char *, int, unsigned char, unsigned char) __attribute__((weak));

// SQLite's own function, of a connection that has not redefined it. All zero with other versions, and where it is not as expected.
static inline patina_sqlite3_function patina_sqlite3_own_function(sqlite3 *db, const char *name, int count) {
    patina_sqlite3_function none = {0};
    int version = sqlite3_libversion_number();
    if (version < 3038000 || version >= 3054000 || !sqlite3FindFunction) return none;
    patina_sqlite3_function *found = sqlite3FindFunction(db, name, count, SQLITE_UTF8, 0);
    return found && found->count == count && sqlite3_stricmp(found->name, name) == 0 ? *found : none;
}

// Pieces of memory of so many bytes and more go back to the system as soon as they are freed. 1 where the C library can do that.
static inline int patina_return_large_memory(int bytes) {
#ifdef __GLIBC__
    return mallopt(M_MMAP_THRESHOLD, bytes);
#else
    (void)bytes;
    return 0;
#endif
}

// 1 for an open file whose file system is memory.
static inline int patina_is_in_memory(int descriptor) {
#ifdef __linux__
    struct statfs status;
    return fstatfs(descriptor, &status) == 0 && (status.f_type == TMPFS_MAGIC || (unsigned)status.f_type == RAMFS_MAGIC);
#else
    (void)descriptor;
    return 0;
#endif
}

// A virtual table's C part is a struct that begins with sqlite3_vtab; what follows belongs to the module.
typedef struct patina_savepoint_table {
    sqlite3_vtab base;
    void *context;
} patina_savepoint_table;
typedef struct patina_savepoint_cursor {
    sqlite3_vtab_cursor base;
} patina_savepoint_cursor;

// A table, and a cursor over it, whose rows come from Swift.
typedef struct patina_computed_table {
    sqlite3_vtab base;
    void *table;
} patina_computed_table;
typedef struct patina_computed_cursor {
    sqlite3_vtab_cursor base;
    void *rows;
} patina_computed_cursor;

// A file of a VFS likewise: SQLite gives it its methods, the rest belongs to the VFS.
typedef struct patina_vfs_file {
    sqlite3_file base;
    void *handle;
} patina_vfs_file;

// A VFS that stands in front of another one and counts how often the time was asked for.
typedef struct patina_clock_front {
    sqlite3_vfs base;
    sqlite3_vfs *below;
    sqlite3_int64 readings;
} patina_clock_front;

// A VFS that stands in front of another one.
typedef struct patina_vfs_front {
    sqlite3_vfs base;
    sqlite3_vfs *below;
} patina_vfs_front;

#endif
