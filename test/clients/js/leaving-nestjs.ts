// The application for callers who leave in NestJS.
import { createReadStream } from "node:fs"
import { readFile } from "node:fs/promises"
import type { RequestListener, ServerResponse } from "node:http"
import { Readable } from "node:stream"
import { Controller, Headers, HttpCode, HttpException, Module, Post, Redirect, Res, StreamableFile, type NestInterceptor } from "@nestjs/common"
import { NestFactory } from "@nestjs/core"
import { idempotency } from "syllecta/express"
import { bankResponse, newClient, nodeStream, options, order, run } from "./leaving-script.js"

const Script = Headers("x-script")
const text = () => ({ type: "text/plain" }) // StreamableFile changes its options

@Controller()
class Orders {
  @Post("json")
  async json(@Script script: string) {
    await run(script)
    return { paid: true }
  }

  @Post("empty")
  @HttpCode(204)
  async empty(@Script script: string) {
    await run(script)
  }

  @Post("redirect")
  @Redirect("/orders/7", 303)
  async redirect(@Script script: string) {
    await run(script)
  }

  @Post("file")
  @HttpCode(200)
  async file(@Script script: string) {
    return new StreamableFile(createReadStream(await run(script)), text())
  }

  @Post("large")
  @HttpCode(200)
  async large(@Script script: string) {
    return new StreamableFile(await readFile(await run(script)), text())
  }

  @Post("stream")
  @HttpCode(200)
  async stream(@Script script: string) {
    await run(script)
    return new StreamableFile(nodeStream(script), text())
  }

  @Post("bank")
  async bank(@Script script: string, @Res({ passthrough: true }) res: ServerResponse) {
    await run(script)
    const body = bankResponse(script, (status) => (res.statusCode = status))
    return new StreamableFile(Readable.from(body, { objectMode: false }), text())
  }

  @Post("error")
  async error(@Script script: string) {
    await run(script)
    throw new HttpException("declined", 402)
  }

  @Post("failure")
  async failure(@Script script: string) {
    await run(script)
    throw new Error("the handler fails on purpose")
  }
}

@Module({ controllers: [Orders] })
class Shop {}

export async function nestApp(): Promise<RequestListener> {
  const protect = idempotency(newClient(), options)
  const idempotent: NestInterceptor = {
    intercept: (context, next) => new Promise((resolve, reject) => {
      const http = context.switchToHttp()
      protect(http.getRequest(), http.getResponse(), (error?: unknown) => {
        http.getResponse().set(order)
        if (error) reject(error)
        else resolve(next.handle())
      })
    }),
  }
  const app = await NestFactory.create(Shop, { logger: false })
  await app.useGlobalInterceptors(idempotent).init()
  return app.getHttpAdapter().getInstance()
}
