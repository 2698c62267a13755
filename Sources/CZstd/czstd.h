#ifndef PATINA_CZSTD_H
#define PATINA_CZSTD_H
#include <zdict.h>
#include <zstd.h>
#include <zstd_errors.h>
#endif
