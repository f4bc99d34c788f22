/* SPDX-License-Identifier: Apache-2.0
 *
 * subject.c -- the subject of a certificate as text.
 *
 * RFC 2253 allows several spellings of one name, and ZooKeeper compares them as strings.  It
 * spells them with Java's X500Principal.getName().
 */
#include "libclient/shared/tls/internal.h"

#include <openssl/err.h>
#include <string.h>

/* Returns NULL for an attribute that is named by its number. */
static const char *keyword_of(const ASN1_OBJECT *attribute)
{
    static const struct {
        int nid;
        const char *keyword;
    } keywords[] = {{NID_commonName, "CN"},
                    {NID_countryName, "C"},
                    {NID_localityName, "L"},
                    {NID_stateOrProvinceName, "ST"},
                    {NID_organizationName, "O"},
                    {NID_organizationalUnitName, "OU"},
                    {NID_streetAddress, "STREET"},
                    {NID_domainComponent, "DC"},
                    {NID_userId, "UID"}};
    for (size_t i = 0; i < sizeof keywords / sizeof keywords[0]; i++) {
        if (OBJ_obj2nid(attribute) == keywords[i].nid) {
            return keywords[i].keyword;
        }
    }
    return NULL;
}

static bool is_blank(unsigned char c)
{
    return c == ' ' || c == '\r';
}

static void put_escaped(BIO *out, const unsigned char *text, int size)
{
    int first = 0, end = size;
    while (first < size && is_blank(text[first])) {
        first++;
    }
    while (end > first && is_blank(text[end - 1])) {
        end--;
    }
    for (int i = 0; i < size; i++) {
        if (text[i] == 0) {
            BIO_puts(out, "\\00");
        } else {
            const bool escapes = i < first || i >= end || strchr(",=+<>#;\"\\", text[i]) != NULL;
            BIO_printf(out, "%s%c", escapes ? "\\" : "", text[i]);
        }
    }
}

static bool put_value(BIO *out, const ASN1_STRING *value, bool has_keyword)
{
    const int type = ASN1_STRING_type(value);
    const bool is_text = type == V_ASN1_UTF8STRING || type == V_ASN1_PRINTABLESTRING ||
                         type == V_ASN1_IA5STRING || type == V_ASN1_T61STRING ||
                         type == V_ASN1_BMPSTRING;
    unsigned char *bytes = NULL;
    const int size = has_keyword && is_text ? ASN1_STRING_to_UTF8(&bytes, value)
                                            : i2d_ASN1_PRINTABLE(value, &bytes);
    if (has_keyword && is_text) {
        put_escaped(out, bytes, size);
    } else {
        for (int i = 0; i < size; i++) {
            BIO_printf(out, i == 0 ? "#%02x" : "%02x", bytes[i]);
        }
    }
    OPENSSL_free(bytes);
    return size >= 0;
}

static bool put_attribute(BIO *out, const X509_NAME_ENTRY *entry)
{
    char number[128];
    const ASN1_OBJECT *attribute = X509_NAME_ENTRY_get_object(entry);
    const char *keyword = keyword_of(attribute);
    const int size = OBJ_obj2txt(number, sizeof number, attribute, /* no_name= */ 1);
    return size > 0 && (size_t)size < sizeof number &&
           BIO_printf(out, "%s=", keyword != NULL ? keyword : number) > 0 &&
           put_value(out, X509_NAME_ENTRY_get_data(entry), keyword != NULL);
}

static int set_of(const X509_NAME *name, int at)
{
    return X509_NAME_ENTRY_set(X509_NAME_get_entry(name, at));
}

/* The sets of attributes are in reverse order, but the attributes of one set aren't. */
static bool put_as_java(BIO *out, const X509_NAME *name)
{
    bool good = true;
    for (int end = X509_NAME_entry_count(name), first = end; good && end > 0; end = first) {
        while (first > 0 && set_of(name, first - 1) == set_of(name, end - 1)) {
            first--;
        }
        for (int at = first; good && at < end; at++) {
            good = put_attribute(out, X509_NAME_get_entry(name, at));
            BIO_puts(out, at + 1 < end ? "+" : first > 0 ? "," : "");
        }
    }
    return good;
}

void tls_stream_subject(const struct tls_stream *stream, enum tls_spelling spelling,
                        char *ret_subject, size_t size)
{
    const unsigned long flags = XN_FLAG_RFC2253 & ~(unsigned long)ASN1_STRFLGS_ESC_MSB;
    const X509 *certificate = tls_peer_certificate(stream);
    const X509_NAME *name = certificate != NULL ? X509_get_subject_name(certificate) : NULL;
    BIO *text = name != NULL ? BIO_new(BIO_s_mem()) : NULL;
    ERR_clear_error();
    const bool written =
        text != NULL && (spelling == TLS_AS_JAVA ? put_as_java(text, name)
                                                 : X509_NAME_print_ex(text, name, 0, flags) > 0);
    /* A write that lacks memory leaves an error, and would make it a different name. */
    const size_t length = written && ERR_peek_error() == 0 ? BIO_ctrl_pending(text) : 0;
    const bool fits = length < size && BIO_read(text, ret_subject, (int)length) == (int)length;
    ret_subject[fits ? length : 0] = '\0';
    BIO_free(text);
    ERR_clear_error();
}
