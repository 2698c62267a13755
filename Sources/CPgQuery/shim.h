#ifndef PATINA_CPGQUERY_H
#define PATINA_CPGQUERY_H

#include <stddef.h>
#include <stdbool.h>
#include <pg_query.h>

// Does what pg_query_init() does for the calling thread, except that it creates no key for thread-specific data. pg_query_init() creates
// one in each thread and never deletes it, and a process has only 1,024. The caller must run pg_query_exit() when the thread ends.
//
// The three symbols are not in pg_query.h. The library is linked statically, so a version that lacks one fails to link.
static inline void patina_pg_query_init_thread(void) {
    extern __thread int pg_query_initialized;
    extern void MemoryContextInit(void);
    extern void SetDatabaseEncoding(int encoding);
    enum { utf8 = 6 };
    pg_query_initialized = 1;
    MemoryContextInit();
    SetDatabaseEncoding(utf8);
}

#endif
